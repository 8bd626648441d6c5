fn _ ->
  Process.get(:hub_selected) || Mix.Task.run("loadconfig")
  home = System.get_env("HEX_HOME", "~/.hex")
  {_, hex} = :file.consult(Path.expand("hex.config", home))
  hexpm = is_list(hex) && (hex[:"$hexhub"] || hex[:"$repos"]["hexpm"][:url])

  Process.get(:hub_selected) || File.exists?("hex_metadata.config") ||
    hexpm == "@PUBLIC_URL@/repo" ||
    Mix.raise("config/config.exs lacks the HexHub selector. Commit it, or run the setup.")
end
