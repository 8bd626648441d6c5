%%% The user's own configuration, which HexHub 0.5.0 and earlier changed for every project

personal_hex_file() ->
    Default =
        case lists:member(os:getenv("MIX_XDG"), ["1", "true"]) of
            true -> filename:basedir(user_config, "hex", #{os => linux});
            false -> path(home(), ".hex")
        end,
    Chosen = [Dir || [_ | _] = Dir <- [os:getenv("HEX_HOME", "")], not filelib:is_regular(path(Dir, ?STATE))],
    path(hd(Chosen ++ [Default]), "hex.config").

personal_hex_config() ->
    terms_or_empty(personal_hex_file()).

personal_rebar3(Name) ->
    filename:join([home(), ?REBAR3_CONFIG, Name]).

uses_hub_api(Config) ->
    is_on_hub(#{url => proplists:get_value(api_url, Config)}).

%% At the root URL, `hexpm` is the transparent mirror, which is a separate setup.
old_repositories(Config) ->
    [Name || {Name, Entry} <- maps:to_list(repositories(Config)), is_on_hub(Entry),
             Name /= <<"hexpm">> orelse matches(maps:get(url, Entry), "/repo/?$")].

has_old_mix_setup(Config) ->
    uses_hub_api(Config) orelse old_repositories(Config) /= [].

%% The plain setup only adds repositories, and can coexist with a profile.
replaces_hexpm(Config) ->
    uses_hub_api(Config) orelse lists:member(<<"hexpm">>, old_repositories(Config)).

has_old_rebar3_setup() ->
    Script = read(personal_rebar3("rebar.config.script")),
    matches(Script, "(?m)^%% HexHub setup") andalso
        binary:match(Script, [<<"\"" ?HUB "/repo\"">>, <<"\"" ?PUBLIC_URL "/repo\"">>]) /= nomatch.

report_old_setup(Dir) ->
    has_old_rebar3_setup() andalso
        warn("The rebar3 setup of HexHub 0.5.0 can send its API key to hex.pm. Remove it soon.", []),
    (replaces_hexpm(personal_hex_config()) orelse has_old_rebar3_setup()) andalso
        print("An older setup still applies this hub to projects without a selector. To remove it:~n"
              "  ~ts remove-old-setup", [saved_command(Dir)]).

remove_old_setup(Options) ->
    Config = terms(personal_hex_file()),
    case {has_old_mix_setup(Config), has_old_rebar3_setup()} of
        {false, false} ->
            print("This machine has no older setup for ~ts.", [?HUB]);
        {Mix, Rebar3} ->
            [fail("~ts is set, and hex.pm would receive it afterward. If it is a key of the hub, remove "
                  "it from your shell profile. Then unset it, and run this again.", [Name])
             || Name <- ["HEX_REPOS_KEY" | ["HEX_API_KEY" || os:getenv("HEX_API_URL") == false]],
                os:getenv(Name, "") /= ""],
            print("This removes the hub's URLs, API keys and sign-ins from your global configuration.~n"
                  "Projects without a selector will then use hex.pm:~n"
                  "  - mix cannot fetch their private dependencies, and publishes to hex.pm.~n"
                  "  - rebar3 can install a public package that has a private dependency's name.~n"
                  "Add a selector to each project that uses the hub first.", []),
            confirm("Remove the older setup?", Options) orelse fail("Nothing was changed.", []),
            Mix andalso write_terms(personal_hex_file(), without_hub(terms(personal_hex_file()))),
            Rebar3 andalso remove_old_rebar3_setup(),
            print("Removed the older setup. Revoke its API key at ~ts/dashboard/keys.", [?HUB])
    end.

%% One atomic write removes the URLs together with every credential that depends on them.
without_hub(Config) ->
    Removed = old_repositories(Config),
    Remaining = maps:filter(fun(Name, Entry) ->
        [Parent | _] = string:split(Name, ":"),
        Orphan = lists:member(Parent, Removed) andalso (Parent /= <<"hexpm">> orelse not is_elsewhere(Entry)),
        not Orphan andalso not lists:member(Name, Removed)
    end, repositories(Config)),
    Settings =
        case replaces_hexpm(Config) of
            true -> [api_key, repos_key, policy | ?SIGN_IN] ++ [api_url || uses_hub_api(Config)];
            false -> []
        end,
    [{'$repos', Remaining} | without(['$repos' | Settings], Config)].

remove_old_rebar3_setup() ->
    remove_rebar3_sign_in(personal_rebar3("hex.config")),
    Script = personal_rebar3("rebar.config.script"),
    write(Script ++ ".removed", re:replace(read(Script), "(?m)^Key = <<.*", "Key = removed,")),
    delete(Script),
    print("If you had added lines to ~ts, copy them from ~ts.removed.", [Script, Script]).

%% rebar3 sends these credentials to whichever server is `hexpm`.
remove_rebar3_sign_in(File) ->
    [write_terms(File, [maps:filter(fun(Name, _) ->
         not matches(format("~ts", [Name]), "^hexpm(:|$)|^\\$oauth")
     end, Entries)]) || #{} = Entries <- terms(File)].
