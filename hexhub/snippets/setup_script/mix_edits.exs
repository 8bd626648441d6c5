# Plans the edits of mix projects, and writes no project file. It evaluates each file before and
# after an edit, and rejects an edit that changes anything else.
defmodule HexHub.Edits do
  @guarded_tasks ~w(@GUARDED_TASKS@)a

  def plan({:selector, project, file, candidates}) do
    original = with {:ok, text} <- File.read(file), do: text, else: (_ -> "import Config\n")
    path = Path.expand(file)

    in_project(project, fn ->
      attempt(fn -> load_project(File.read!("mix.exs")) end)
      load = &Config.Reader.eval!(path, &1, env: Mix.env(), target: Mix.target())

      candidates
      |> Stream.map(&format_like(original, &1, path))
      |> Enum.find(:manual, &preserves?(load, original, &1, fn config -> config end))
    end)
  end

  # Returns the source after each option, which includes the earlier ones.
  def plan({:options, project, options}) do
    in_project(project, fn ->
      {results, _} =
        Enum.map_reduce(options, File.read!("mix.exs"), fn option, source ->
          result = with :error <- attempt(fn -> add_option(source, option) end), do: :manual
          {result, if(is_binary(result), do: result, else: source)}
        end)

      results
    end)
  end

  defp in_project(file, function), do: File.cd!(Path.dirname(file), function)

  # The aliases are one edit, because the others fail without the first.
  defp add_option(source, {[:aliases, :hexhub] = keys, code, purpose}) do
    current = format_like(source, without_released_step(source), "mix.exs")
    aliases = load_project(current)[:aliases] || []
    edited = List.foldr(@guarded_tasks, current, &guard_task(&2, &1, aliases[&1]))

    cond do
      aliases[:hexhub] == nil -> try_option(edited, {keys, code, purpose}, & &1)
      edited == source -> :unneeded
      true -> edited
    end
  end

  defp add_option(source, {[section, key], code, _} = option) do
    config = load_project(source)
    {value, _} = Code.eval_string(code)
    current = config[section][key]

    cond do
      section == :package and (config[:package] == nil or current != nil) -> :unneeded
      current == value -> :unneeded
      current == nil -> try_option(source, option, value)
      true -> :manual
    end
  end

  defp guard_task(source, _, ["hexhub" | _]), do: source

  defp guard_task(source, task, steps) do
    code = if steps, do: ~s("hexhub"), else: ~s(["hexhub", "#{task}"])
    try_option(source, {[:aliases, task], code, nil}, ["hexhub" | steps || ["#{task}"]])
  end

  # Up to 0.11.0, `deps.get` loaded the configuration itself.
  defp without_released_step(source) do
    step = ~S/fn _ ->\s+Process.get\(:hub_selected\)\s+\|\|\s+Mix.Task.run\("loadconfig"\)\s+end/

    source
    |> String.replace(~r/("deps\.get":\s*\[)(?:\s*(?:"loadconfig"|#{step}),\s*)+/, "\\1")
    |> String.replace(~r/^[ \t]*# Makes editors fetch from the hub\.\r?\n/m, "")
  end

  defp try_option(source, {[section, key], _, _} = option, value) do
    encoder = &{:ok, {:literal, &2, [&1]}}
    tree = Code.string_to_quoted!(source, columns: true, literal_encoder: encoder)
    edited = format_like(source, insert(source, tree, {:project, [], []}, option), "mix.exs")
    expect = &Keyword.put(&1, section, put_in(&1[section] || [], [key], value))
    if preserves?(&load_project/1, source, edited, expect), do: edited, else: :manual
  end

  # Inserts `code` at the start of the innermost list or map that exists along `keys`.
  defp insert(source, tree, expression, {keys, code, purpose}) do
    {:literal, position, [elements]} = find_list(expression, tree)

    case for {{:literal, _, [key]}, value} <- elements, key == List.first(keys), do: value do
      [value | _] ->
        insert(source, tree, value, {tl(keys), code, purpose})

      [] ->
        {above, [line | below]} = Enum.split(String.split(source, "\n"), position[:line] - 1)
        # Depending on Elixir's version, a map's column is that of `%` or of `{`.
        offset = if String.at(line, position[:column] - 1) == "%", do: 1, else: 0
        {left, right} = String.split_at(line, position[:column] + offset)
        rest = Enum.join([right | below], "\n")
        [space] = Regex.run(~r/\A\s*/, rest)
        comma = if space == "", do: ", ", else: ","
        [indent] = Regex.run(~r/\A\s*/, line)
        entry = String.replace(entry(keys, code), ~r/\n(?=.)/, "\n#{indent}  ")

        lines =
          cond do
            purpose == nil -> [left]
            space =~ "\n" -> ["#{left}#{space}# #{purpose}."]
            true -> ["#{indent}# #{purpose}.", left]
          end

        Enum.join(above ++ lines, "\n") <>
          space <> entry <> if(elements == [], do: "", else: comma) <> rest
    end
  end

  defp entry([], code), do: code
  defp entry([key], code), do: "#{String.trim_leading(inspect(key), ":")}: #{code}"
  defp entry([:aliases, key], code), do: "aliases: [\n  #{entry([key], code)}\n]"
  defp entry([key | rest], code), do: entry([key], "[#{entry(rest, code)}]")

  defp find_list({:literal, _, [elements]} = list, _) when is_list(elements), do: list
  defp find_list({:%{}, position, elements}, _), do: {:literal, position, [elements]}
  defp find_list({:__block__, _, expressions}, tree), do: find_list(List.last(expressions), tree)

  defp find_list({operator, _, [left, _]}, tree) when operator in [:++, :|>],
    do: find_list(left, tree)

  defp find_list({:@, _, [attribute]}, tree), do: find_list(attribute, tree)

  # A function, attribute or variable with one definition. Removing that ends any recursion.
  defp find_list({name, _, _}, tree) when is_atom(name) do
    {rest, [body]} =
      Macro.prewalk(tree, [], fn
        {kind, _, [{^name, _, _}, [{_, body}]]}, found when kind in [:def, :defp] ->
          {body, [body | found]}

        {:@, _, [{^name, _, [body]}]}, found ->
          {nil, [body | found]}

        {:=, _, [{^name, _, nil}, body]}, found ->
          {nil, [body | found]}

        other, found ->
          {other, found}
      end)

    find_list(body, rest)
  end

  defp load_project(source) do
    Mix.ProjectStack.clear_stack()
    Code.compile_string(source, Path.expand("mix.exs"))
    project = Mix.Project.get!()
    application = attempt(fn -> project.application() end)
    project.project() ++ [application: application]
  end

  # Only in the current environment: that of `prod` may need secrets, or run commands.
  defp preserves?(load, original, edited, expect) do
    settings = &Map.new(flatten(&1, []))
    expected = fn -> settings.(expect.(load.(original))) end

    attempt(fn ->
      before = expected.()
      changed = differences(before, settings.(load.(edited)))
      # A value such as the current time differs without an edit.
      changed == [] or changed -- differences(before, expected.()) == []
    end) == true
  end

  defp differences(first, second) do
    for {path, _} <- Map.merge(first, second),
        Map.fetch(first, path) != Map.fetch(second, path),
        do: path
  end

  # Functions and regular expressions differ between two evaluations.
  defp flatten(value, path) do
    cond do
      is_function(value) ->
        [{path, :function}]

      is_struct(value, Regex) ->
        [{path, inspect(value)}]

      value in [[], {}, %{}] ->
        [{path, value}]

      Keyword.keyword?(value) ->
        Enum.flat_map(
          Keyword.keys(value),
          &flatten(Keyword.get_values(value, &1) |> List.to_tuple(), [&1 | path])
        )

      is_map(value) ->
        Enum.flat_map(Map.to_list(value), fn {key, item} -> flatten(item, [key | path]) end)

      is_tuple(value) ->
        Enum.flat_map(0..(tuple_size(value) - 1), &flatten(elem(value, &1), [&1 | path]))

      is_list(value) ->
        flatten({hd(value), tl(value)}, path)

      true ->
        [{path, value}]
    end
  end

  # Formatting a file that was not formatted would change other lines.
  defp format_like(original, edited, file) do
    with true <-
           attempt(fn -> format(original, file) end) == String.replace(original, "\r\n", "\n"),
         formatted when is_binary(formatted) <- attempt(fn -> format(edited, file) end) do
      formatted
    else
      _ -> edited
    end
  end

  # `mix format` needs the dependencies, which cannot be fetched before the setup.
  defp format(source, file) do
    settings =
      Enum.find(
        ["../.formatter.exs", "../../.formatter.exs"],
        &File.regular?(Path.expand(&1, file))
      )

    {options, _} = if settings, do: Code.eval_file(Path.expand(settings, file)), else: {[], []}
    options = [file: Path.expand(file), extension: ".exs"] ++ options
    source = String.replace(source, "\r\n", "\n")

    plugins =
      for plugin <- options[:plugins] || [],
          Code.ensure_loaded?(plugin) and
            ".exs" in List.wrap(plugin.features(options)[:extensions]),
          do: plugin

    if plugins == [],
      do: IO.iodata_to_binary([Code.format_string!(source, options), "\n"]),
      else: Enum.reduce(plugins, source, & &1.format(&2, options))
  end

  defp attempt(function) do
    function.()
  catch
    _, _ -> :error
  end
end

Mix.start()
Mix.Local.append_archives()
Code.compiler_options(ignore_module_conflict: true)
Enum.each(Path.wildcard("_build/dev/lib/*/ebin"), &Code.append_path/1)
requests = :erlang.binary_to_term(File.read!(Path.join(__DIR__, "input")))
results = Enum.map(requests, &HexHub.Edits.plan/1)
File.write!(Path.join(__DIR__, "result"), :erlang.term_to_binary(results))
