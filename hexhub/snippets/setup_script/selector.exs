# Select the HexHub profile. Set HUB_PROFILE=off for a build that fetches nothing.
hub_profile = Path.expand("~/.hexhub/@NAME@/select.exs")
{_, hex_config} = :file.consult(Path.expand("hex.config", System.get_env("HEX_HOME", "~/.hex")))
hexpm = is_list(hex_config) && (hex_config[:"$hexhub"] || hex_config[:"$repos"]["hexpm"][:url])

cond do
  System.get_env("HUB_PROFILE") == "off" -> :ok
  File.exists?(hub_profile) -> Code.eval_file(hub_profile)
  hexpm == "@PUBLIC_URL@/repo" -> :ok
  true -> Mix.raise("Set up this machine first: @PUBLIC_URL@/setup")
end
