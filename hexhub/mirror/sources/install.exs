# Installs a project's precompiled NIFs and tools from HexHub. It changes no project file.
#
# Run it in the project's directory after `mix deps.get`:
#
#     elixir install.exs
#
# HUB_KEY is an API key, for private packages or a hub that requires one.
# HEX_CACERTS_PATH is a custom CA file.

defmodule HexHub.Install do
  @hub "HUB_URL"
  @attempts_while_fetching 15
  @attempts 4
  @tools [esbuild: Esbuild, tailwind: Tailwind, dart_sass: DartSass, bun: Bun]

  def main do
    unless File.exists?("mix.exs"), do: abort("run this in a directory with a mix.exs")
    for app <- [:mix, :inets, :ssl], do: {:ok, _} = Application.ensure_all_started(app)

    results =
      Mix.Project.in_project(:hexhub_project, ".", fn _ ->
        Mix.Task.run("loadconfig")
        lock = Enum.sort(Mix.Dep.Lock.read())
        fetched = Enum.filter(lock, fn {app, _} -> File.dir?(folder(app)) end)
        if lock != [] and fetched == [], do: abort("run mix deps.get first")
        Enum.flat_map(fetched, &(install_nifs(&1) ++ install_tool(&1)))
      end)

    failures = Enum.count(results, &(&1 != :ok))
    if failures > 0, do: abort("#{failures} of #{length(results)} downloads failed")
    IO.puts("NIF archives and tools in place: #{length(results)}")
  end

  defp install_nifs({app, entry}) do
    case Tuple.to_list(entry) do
      [:hex, name, version, _, _, _, repo | _] when repo in ["hexpm", "hub"] ->
        results = install_listed(app, folder(app), {"#{name}/#{version}", ""})
        if built_from_source?(app), do: optional(app, results), else: results

      [:hex, name, version, _, _, _, repo | _] when is_binary(repo) ->
        package = "#{URI.encode_www_form(List.last(String.split(repo, ":")))}:#{name}/#{version}"

        if checksum_files(folder(app)) != [] and System.get_env("HUB_KEY", "") == "",
          do: IO.puts(:stderr, "#{app}: set HUB_KEY to an API key that can fetch this package")

        # Its NIF may be private too, or the package may be on another server.
        optional(app, install_listed(app, folder(app), {package, ""}))

      [:git, url, commit, options | _] ->
        directory = options[:sparse] || options[:subdir] || ""
        url = String.replace(url, ~r{//[^/]*@}, "//")
        query = "?" <> URI.encode_query(git: url, directory: directory)
        # A private repository is not on the hub, and its build downloads the NIF as usual.
        optional(app, install_listed(app, Path.join(folder(app), directory), {"#{app}/#{commit}", query}))

      _ ->
        []
    end
  end

  defp checksum_files(folder) do
    names = if File.dir?(folder), do: File.ls!(folder), else: []
    for name <- names, name =~ ~r/^checksum(-.+)?\.exs$/, do: Path.join(folder, name)
  end

  defp install_listed(app, folder, {package, query}) do
    case Enum.map_join(checksum_files(folder), &File.read!/1) do
      "" ->
        []

      checksums ->
        attempt(app, fn ->
          listed = String.split(get!("platforms/#{platform()}/nifs/#{package}#{query}"))
          if listed == [], do: IO.puts("#{app}: no precompiled NIF for #{platform()}")

          # A package can list a variant that its origin lacks.
          Enum.flat_map(Enum.chunk_every(listed, 2), fn [library, file] ->
            file = Path.basename(file)
            source = "nifs/#{package}/#{file}#{query}"
            attempt(app, fn -> [install_nif(library, file, source, checksums)] end)
          end)
        end)
    end
  end

  defp built_from_source?(app) do
    System.get_env("RUSTLER_PRECOMPILED_FORCE_BUILD_ALL") in ["1", "true"] or
      Application.get_env(:rustler_precompiled, :force_build_all) == true or
      Enum.any?([:rustler_precompiled, :elixir_make], fn library ->
        forced = Application.get_env(library, :force_build)
        is_list(forced) and forced[app] == true
      end)
  end

  defp optional(app, results) do
    if :error in results, do: IO.puts("#{app}: skipped. Its build downloads or compiles the NIF")
    Enum.filter(results, &(&1 == :ok))
  end

  defp install_nif(library, file, source, checksums) do
    path = Path.join(cache(library), file)

    listed? = fn content ->
      digest = Base.encode16(:crypto.hash(:sha256, content), case: :lower)
      checksums =~ ~r/"#{Regex.escape(file)}"\s*=>\s*"sha256:#{digest}"/
    end

    unless File.exists?(path) and listed?.(File.read!(path)) do
      content = get!(source)
      unless listed?.(content), do: raise("#{file} does not match the package's checksum")
      write(path, content, 0o644)
    end

    :ok
  end

  defp cache("rustler_precompiled") do
    System.get_env("RUSTLER_PRECOMPILED_GLOBAL_CACHE_PATH") ||
      user_cache("rustler_precompiled/precompiled_nifs")
  end

  # Before 0.9, elixir_make has no directory of its own in the user's cache.
  defp cache("elixir_make") do
    entry = Mix.Dep.Lock.read()[:elixir_make]
    old? = entry && elem(entry, 0) == :hex && Version.match?(elem(entry, 2), "< 0.9.0")
    System.get_env("ELIXIR_MAKE_CACHE_DIR") || user_cache(if old?, do: "", else: "elixir_make")
  end

  defp user_cache(name) do
    :filename.basedir(:user_cache, name, if(System.get_env("MIX_XDG"), do: %{os: :linux}, else: %{}))
  end

  defp install_tool({app, _}) do
    cond do
      # With :path, the project supplies the executable.
      not Keyword.has_key?(@tools, app) or Application.get_env(app, :path) != nil ->
        []

      # The library's default version would remain in place of the configured one.
      not File.exists?(Mix.Project.config()[:config_path]) ->
        IO.puts(:stderr, "#{app}: skipped, because config/ is missing. Copy it before this script")
        []

      true ->
        attempt(app, fn -> download_tool(app) end)
    end
  end

  defp download_tool(app) do
    load(Path.join([folder(app), "lib", "#{app}.ex"]))

    for {version, paths} <- targets(app, @tools[app]) do
      archive = get!("platforms/#{tool_platform(app)}/tools/#{app}/#{version}")
      for {path, content} <- Enum.zip(paths, unpack(app, archive)), do: write(path, content, 0o755)
      :ok
    end
  end

  defp tool_platform(:tailwind) do
    String.replace(Application.get_env(:tailwind, :target) || platform(), "macos", "darwin")
  end

  defp tool_platform(_), do: platform()

  # The library knows its version and paths. Compiling it in memory leaves _build to mix.
  defp load(file) do
    compile = fn -> Code.compile_file(file) end

    if function_exported?(Code, :with_diagnostics, 1),
      do: apply(Code, :with_diagnostics, [compile]),
      else: compile.()
  end

  defp targets(:dart_sass, module), do: [{module.configured_version(), module.bin_paths()}]

  defp targets(_, module) do
    if function_exported?(module, :profiles, 0) and function_exported?(module, :bin_path, 1) do
      versions = for {profile, _} <- module.profiles(), do: module.configured_version(profile)
      versions = if versions == [], do: [module.configured_version()], else: Enum.uniq(versions)
      for version <- versions, do: {version, [module.bin_path(version)]}
    else
      [{module.configured_version(), [module.bin_path()]}]
    end
  end

  defp unpack(:tailwind, executable), do: [executable]
  defp unpack(:esbuild, archive), do: members(untar(archive), ["/bin/esbuild"])
  defp unpack(:dart_sass, archive), do: members(untar(archive), ["/src/dart", "/src/sass.snapshot"])
  defp unpack(:bun, archive), do: members(:zip.extract(archive, [:memory]), ["/bun"])

  defp untar(archive), do: :erl_tar.extract({:binary, archive}, [:compressed, :memory])

  defp members({:error, reason}, _), do: raise("the archive is invalid: #{inspect(reason)}")

  defp members({:ok, files}, endings) do
    for ending <- endings do
      Enum.find_value(files, fn {name, content} ->
        String.ends_with?(to_string(name), ending) && content
      end) || raise "the archive has no file that ends with #{ending}"
    end
  end

  # A parallel build must never see a partial file, and macOS caches signatures by inode.
  defp write(path, content, mode) do
    partial = "#{path}.#{System.pid()}.partial"
    File.mkdir_p!(Path.dirname(path))
    File.write!(partial, content)
    File.chmod!(partial, mode)
    File.rename!(partial, path)
    IO.puts("Installed #{Path.relative_to_cwd(path)}")
  end

  defp platform do
    triple = to_string(:erlang.system_info(:system_architecture))

    architecture =
      case {:os.type(), triple} do
        {_, "x86_64" <> _} -> "x64"
        {_, "aarch64" <> _} -> "arm64"
        {{:unix, :darwin}, "arm" <> _} -> "arm64"
        _ -> abort("#{triple} is not supported")
      end

    case :os.type() do
      {:unix, :linux} -> "linux-#{architecture}#{if triple =~ "musl", do: "-musl"}"
      {:unix, :darwin} -> "darwin-#{architecture}"
      _ -> abort("only Linux and macOS are supported")
    end
  end

  defp get!(path, attempt \\ 1) do
    url = String.to_charlist("#{@hub}/sources/-/#{path}")
    key = for {"HUB_KEY", key} <- System.get_env(), key != "", do: {~c"authorization", to_charlist(key)}
    headers = [{~c"user-agent", ~c"Mix/#{System.version()} (HexHub installer)"} | key]
    options = [autoredirect: false, connect_timeout: 15_000, timeout: 600_000] ++ tls()

    case :httpc.request(:get, {url, headers}, options, body_format: :binary) do
      {:ok, {{_, 200, _}, _, body}} ->
        body

      {:ok, {{_, status, _}, _, body}} ->
        limit = if body =~ "still being fetched", do: @attempts_while_fetching, else: @attempts
        if status not in 503..504 or attempt >= limit, do: raise("status #{status}: #{String.trim(body)}")
        Process.sleep(2000)
        get!(path, attempt + 1)

      {:error, reason} ->
        raise "#{@hub} cannot be reached: #{inspect(reason)}"
    end
  end

  defp tls do
    if String.starts_with?(@hub, "https:") do
      file = System.get_env("HEX_CACERTS_PATH")
      authorities = if file, do: [cacertfile: file], else: [cacerts: :public_key.cacerts_get()]
      wildcards = [match_fun: :public_key.pkix_verify_hostname_match_fun(:https)]
      [ssl: [verify: :verify_peer, depth: 8, customize_hostname_check: wildcards] ++ authorities]
    else
      # Erlang would load the system's certificates, and fail if there are none.
      [ssl: [verify: :verify_none]]
    end
  end

  defp attempt(app, install) do
    install.()
  rescue
    error ->
      IO.puts(:stderr, "#{app}: #{Exception.message(error)}")
      [:error]
  end

  defp folder(app), do: Path.join(Mix.Project.deps_path(), to_string(app))

  defp abort(message) do
    IO.puts(:stderr, "HexHub installer: #{message}")
    System.halt(1)
  end
end

HexHub.Install.main()
