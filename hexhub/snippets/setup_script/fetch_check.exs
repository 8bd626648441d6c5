# Fetches registry entries as `mix deps.get` does. mix loads this file as MIX_EXS.
input = :erlang.binary_to_term(File.read!(Path.join(__DIR__, "input")))
%{sample: sample, urls: urls} = input
report = &File.write!(Path.join(__DIR__, "result"), &1)

if not Code.ensure_loaded?(Hex) do
  report.("no Hex")
  System.halt()
end

report.("started")
System.delete_env("MIX_EXS")

if input.in_project do
  Code.compile_file("mix.exs")
  Mix.Task.run("loadconfig")
end

# A crash report could contain a credential.
:logger.set_primary_config(:level, :none)
# The options of a failed connection would displace its reason from the message.
inspect_term = Inspect.Opts.default_inspect_fun()

Inspect.Opts.default_inspect_fun(fn
  {:tls, _options, reason}, options -> inspect_term.(reason, options)
  term, options -> inspect_term.(term, options)
end)

Mix.Hex.start()
Hex.State.put(:unsafe_registry, false)
on_hub? = &String.starts_with?(Hex.Repo.get_repo(&1).url, for(url <- urls, do: url <> "/"))

on_hub?.("hexpm") or
  Mix.raise("This project does not use the profile. Unset HUB_PROFILE, and check its selector.")

children =
  for {app, path} <- (Mix.Project.get() && Mix.Project.apps_paths()) || [],
      do: Mix.Project.in_project(app, path, fn _ -> Mix.Project.config()[:deps] end)

private =
  for dependency <- List.flatten([Mix.Project.config()[:deps] | children]),
      options = elem(dependency, tuple_size(dependency) - 1),
      is_list(options) and Keyword.take(options, ~w(path git github in_umbrella)a) == [],
      Mix.env() in List.wrap(options[:only] || Mix.env()),
      repo = Enum.join([options[:repo] || "hexpm" | List.wrap(options[:organization])], ":"),
      repo != "hexpm" and on_hub?.(repo),
      do: {repo, to_string(options[:hex] || elem(dependency, 0))}

# With its own cache, Hex would hide a failure.
Hex.Registry.Server.open(check_version: false, registry_path: Path.join(__DIR__, "cache"))

if sample == nil do
  case Hex.Repo.get_package("hexpm", input.no_package, nil) do
    {:ok, {404, _, _}} -> :ok
    {:ok, {status, _, _}} -> Mix.raise("The request returned HTTP #{status}.")
    error -> Mix.raise("The request failed: #{inspect(error)}")
  end
end

entries = for {repo, name} <- Enum.uniq([{"hexpm", sample} | private]), name, do: {repo, name}

Process.monitor(Hex.Registry.Server)

try do
  Hex.Registry.Server.prefetch(entries)
  for {repo, name} <- entries, do: {:ok, _} = Hex.Registry.Server.versions(repo, name)

  for {repo, name} <- private,
      Hex.Registry.Server.versions(repo, name) == {:ok, []},
      do: Mix.raise("Every release of #{repo}/#{name} is blocked or removed.")

  report.("verified #{Hex.version()}")
catch
  # Hex prints most causes. Older versions raise a signature error in the server instead.
  :exit, _ ->
    receive do
      {:DOWN, _, _, _, {%Mix.Error{message: message}, _}} -> IO.puts(message)
    after
      100 -> :ok
    end

  :error, {:badmatch, :error} ->
    :ok
end

System.halt()
