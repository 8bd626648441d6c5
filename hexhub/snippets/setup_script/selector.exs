# Select the HexHub profile, except in a dependency or with HUB_PROFILE=off.
with {path, nil} <- {Mix.Project.config()[:deps_path], Mix.Project.config()[:deps_app_path]},
     true <- path == "deps" or path == Mix.Project.get().project()[:deps_path] do
  hub = "@PUBLIC_URL@"
  profile = Path.expand("~/.hexhub/@NAME@/select.exs")
  {_, hex} = :file.consult(Path.expand("hex.config", System.get_env("HEX_HOME", "~/.hex")))
  hexpm = is_list(hex) && (hex[:"$hexhub"] || hex[:"$repos"]["hexpm"][:url])
  local? = Enum.join(System.argv(), " ") =~ ~r/^(local.|help|format|new|compile.*no-deps-check)/
  api = &System.put_env("HEX_API_URL", System.get_env("HEX_API_URL", &1))

  cond do
    System.get_env("HUB_PROFILE") == "off" -> api.("https://hub-profile-is-off.invalid")
    File.exists?(profile) -> Code.eval_file(profile)
    hexpm == "#{hub}/repo" or System.get_env("DEPENDABOT") == "true" -> api.("#{hub}/api")
    local? -> api.("https://no-hub-profile.invalid") && System.put_env("HEX_OFFLINE", "1")
    true -> Mix.raise("Set up this machine first: #{hub}/setup")
  end
end
