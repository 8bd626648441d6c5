# Prints the config_path of mix.exs, and whether it is the same in every environment.
File.cd!(hd(System.argv()))
Mix.start()
Code.require_file("mix.exs")

is_constant = fn
  {{:., _, [{:__aliases__, _, [:Path]}, _]}, _, arguments} ->
    Enum.all?(List.flatten(arguments), &(is_binary(&1) or match?({:__DIR__, _, _}, &1)))

  value ->
    is_binary(value)
end

is_fixed = fn
  {:__block__, _, expressions}, is_fixed ->
    is_fixed.(List.last(expressions), is_fixed)

  # Mix uses the first value of an option.
  {:++, _, [first, _]}, _ ->
    Keyword.keyword?(first) and is_constant.(first[:config_path])

  options, _ ->
    Keyword.keyword?(options) and is_constant.(Keyword.get(options, :config_path, ""))
end

{_, bodies} =
  Macro.prewalk(Code.string_to_quoted!(File.read!("mix.exs")), [], fn
    {:def, _, [{:project, _, _}, [do: body]]}, bodies -> {nil, [body | bodies]}
    other, bodies -> {other, bodies}
  end)

fixed = length(bodies) == 1 and is_fixed.(hd(bodies), is_fixed)
IO.puts("fixed=#{fixed} config_path=#{Base.encode64(Mix.Project.config()[:config_path])}")
