# Select the HexHub profile. Set HUB_PROFILE=off for a build that fetches nothing.
hub_profile = Path.expand("~/.hexhub/@NAME@/select.exs")
{_, hex_config} = File.read(Path.expand("hex.config", System.get_env("HEX_HOME", "~/.hex")))

cond do
  System.get_env("HUB_PROFILE") == "off" -> :ok
  File.exists?(hub_profile) -> Code.eval_file(hub_profile)
  to_string(hex_config) =~ ~s("@PUBLIC_URL@/repo") -> :ok
  true -> Mix.raise("Set up this machine first: @PUBLIC_URL@/setup")
end
