# Select the HexHub profile. Set HUB_PROFILE=off for a build that fetches nothing.
hub_profile = Path.expand("~/.hexhub/@NAME@/select.exs")
{_, hex_config} = :file.consult(Path.expand("hex.config", System.get_env("HEX_HOME", "~/.hex")))
hexpm = is_list(hex_config) && (hex_config[:"$hexhub"] || hex_config[:"$repos"]["hexpm"][:url])
no_api = System.get_env("HEX_API_URL", "https://hub-profile-is-off.invalid")

cond do
  System.get_env("HUB_PROFILE") == "off" -> System.put_env("HEX_API_URL", no_api)
  File.exists?(hub_profile) -> Code.eval_file(hub_profile)
  hexpm == "@PUBLIC_URL@/repo" -> :ok
  List.first(System.argv()) in ~w(local.hex local.rebar help format) -> :ok
  true -> Mix.raise("Set up this machine first: @PUBLIC_URL@/setup")
end

Process.put(:hub_selected, true)
