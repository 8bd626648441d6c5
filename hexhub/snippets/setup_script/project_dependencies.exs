# Loads the project and its selector, and reports its private dependencies. mix loads this as MIX_EXS.
System.delete_env("MIX_EXS")
Code.compile_file("mix.exs")
Mix.Task.run("loadconfig")

children =
  for {app, path} <- Mix.Project.apps_paths() || [],
      do: Mix.Project.in_project(app, path, fn _ -> Mix.Project.config()[:deps] end)

private =
  for dependency <- List.flatten([Mix.Project.config()[:deps] | children]),
      options = elem(dependency, tuple_size(dependency) - 1),
      is_list(options) and Keyword.take(options, ~w(path git github in_umbrella)a) == [],
      Mix.env() in List.wrap(options[:only] || Mix.env()),
      repo = Enum.join([options[:repo] || "hexpm" | List.wrap(options[:organization])], ":"),
      repo != "hexpm",
      uniq: true,
      do: {repo, to_string(options[:hex] || elem(dependency, 0))}

hex_file = Path.expand("hex.config", System.get_env("HEX_HOME", "~/.hex"))
result = {hex_file, Enum.to_list(Mix.Project.config()[:hex] || []), private}
File.write!(Path.join(__DIR__, "result"), :erlang.term_to_binary(result))
System.halt()
