# Selects this profile for the running mix.
repair = "Run: escript ~/.hexhub/@NAME@/hexhub-setup"
previous = System.get_env()

:file.script(Path.join(__DIR__, "select.script")) == {:ok, :ok} or
  Mix.raise("The HexHub profile is incomplete. Set up this machine again: @PUBLIC_URL@/setup")

stored =
  case :file.consult(Path.join(System.fetch_env!("HEX_HOME"), "hex.config")) do
    {:ok, terms} -> terms
    _ -> []
  end

# Organizations inherit the URL of hexpm, and a mirror replaces it. Either would receive the key.
if stored[:"$repos"]["hexpm"][:url] != System.fetch_env!("HEX_CDN"),
  do: Mix.raise("The hexpm repository of the HexHub profile does not name the hub. #{repair}")

for name <- [:mirror_url, :trusted_mirror_url] do
  if stored[name], do: Mix.raise("The HexHub profile has a #{name}. #{repair}")

  if Process.whereis(Mix.ProjectStack) && Mix.Project.config()[:hex][name],
    do: Mix.raise("This project selects a HexHub profile. Remove #{name} from mix.exs.")
end

if previous["HEX_API_KEY"] != System.get_env("HEX_API_KEY") and
     match?(["hex." <> _ | _], System.argv()),
   do: IO.puts(:stderr, "HEX_API_KEY is ignored without HEX_API_URL=@URL@/api")

# As `api_key` in hex.config, the read-only key would override the sign-in with which mix writes.
with true <- Enum.join(System.argv(), " ") =~ ~r/@READING_TASKS@/,
     nil <- System.get_env("HEX_API_KEY") || stored[:api_key],
     {:ok, [%{signs_in: true, reads_api: true, key: key}]} <-
       :file.consult(Path.join(System.fetch_env!("HEX_HOME"), "profile.config")),
     do: System.put_env("HEX_API_KEY", key)

# A language server starts Hex before it loads the project.
if previous != System.get_env() and Application.stop(:hex) == :ok,
  do: {:ok, _} = Application.ensure_all_started(:hex)
