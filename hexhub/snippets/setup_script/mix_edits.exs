# Plans the edits of mix projects, and writes no project file. It evaluates each file before and
# after an edit, and rejects an edit that changes anything else.
defmodule HexHub.Edits do
  def plan({:config, project, file, candidates}) do
    {original, path} = {File.read!(file), Path.expand(file)}

    in_project(project, fn ->
      attempt(fn -> load_project(File.read!("mix.exs")) end)
      load = &Config.Reader.eval!(path, &1, env: Mix.env(), target: Mix.target())
      choose(candidates, original, path, load)
    end)
  end

  def plan({:project, project, _, candidates}) do
    load = &without_former_options(load_project(&1))
    in_project(project, fn -> choose(candidates, File.read!("mix.exs"), "mix.exs", load) end)
  end

  # Returns the name and the new source of a library that has no organization.
  def plan({:organization, project, organization}) do
    in_project(project, fn ->
      source = File.read!("mix.exs")

      with [_ | _] = config <- attempt(fn -> load_project(source) end),
           package when package != nil <- config[:package],
           nil <- package[:organization] do
        edited =
          with :error <- attempt(fn -> add_organization(source, organization) end), do: :manual

        {to_string(package[:name] || config[:app]), edited}
      else
        _ -> :unneeded
      end
    end)
  end

  defp in_project(file, function), do: File.cd!(Path.dirname(file), function)

  defp choose(candidates, original, file, load) do
    candidates
    |> Stream.map(&format_like(original, &1, file))
    |> Enum.find(:manual, &preserves?(load, original, &1, fn settings -> settings end))
  end

  # Up to 0.11.0, the first steps of `deps.get` loaded the configuration.
  defp without_former_options(config) do
    loads? = &(is_function(&1) or &1 == "loadconfig")

    aliases =
      for {task, steps} <- Keyword.delete(config[:aliases] || [], :hexhub),
          steps = List.wrap(steps) -- ["hexhub"],
          steps = if(task == :"deps.get", do: Enum.drop_while(steps, loads?), else: steps),
          steps != ["#{task}"],
          do: {task, steps}

    Keyword.merge(config, aliases: aliases, hex: Keyword.delete(config[:hex] || [], :api_url))
  end

  defp add_organization(source, name) do
    encoder = &{:ok, {:literal, &2, [&1]}}
    tree = Code.string_to_quoted!(source, columns: true, literal_encoder: encoder)
    {:literal, _, [options]} = find_list({:project, [], []}, tree)
    [package | _] = for {{:literal, _, [:package]}, value} <- options, do: value
    inserted = insert(source, find_list(package, tree), "organization: #{inspect(name)}")
    edited = format_like(source, inserted, "mix.exs")
    expect = &put_in(&1, [:package, :organization], name)
    if preserves?(&load_project/1, source, edited, expect), do: edited, else: :manual
  end

  # Inserts an entry at the start of a list or map.
  defp insert(source, {:literal, position, [elements]}, entry) do
    {above, [line | below]} = Enum.split(String.split(source, "\n"), position[:line] - 1)
    # Depending on Elixir's version, a map's column is that of `%` or of `{`.
    offset = if String.at(line, position[:column] - 1) == "%", do: 1, else: 0
    {left, right} = String.split_at(line, position[:column] + offset)
    rest = Enum.join([right | below], "\n")
    [space] = Regex.run(~r/\A\s*/, rest)
    comma = if space == "", do: ", ", else: ","
    [indent] = Regex.run(~r/\A\s*/, line)
    comment = "# Prevents a public release."
    lines = if space =~ "\n", do: [left <> space <> comment], else: [indent <> comment, left]

    Enum.join(above ++ lines, "\n") <>
      space <> entry <> if(elements == [], do: "", else: comma) <> rest
  end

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
