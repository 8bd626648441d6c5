%%% The profile: a separate home directory for Hex and rebar3

-define(STATE, "profile.config").
-define(REBAR3_CONFIG, ".config/rebar3/").
-define(SIGN_IN, ['$oauth_token', '$oauth_tokens', '$write_key', '$read_key', '$encrypted_key', encrypted_key]).
-define(STRAY_VARIABLES, "@STRAY_VARIABLES@").

default_directory() ->
    filename:join([home(), ".hexhub", ?NAME]).

profile_directory(#{"--dir" := Dir}) ->
    Dir;
profile_directory(_) ->
    Saved = filename:dirname(filename:absname(escript:script_name())),
    case is_profile(Saved) andalso not same_file(Saved, default_directory()) of
        true -> Saved;
        false -> default_directory()
    end.

is_profile(Dir) ->
    [true || #{name := ?NAME} <- terms_or_empty(path(Dir, ?STATE))] /= [].

%% `undo` deletes the directory, so it must contain nothing else.
require_own_directory(Dir) ->
    Dir == default_directory() orelse is_profile(Dir) orelse
        [Name || Name <- list(Dir), not lists:prefix(?STATE ++ ".hexhub-", Name)] == [] orelse
        fail("~ts is not empty, and is not this hub's profile. Choose another directory.", [Dir]).

read_profile(Dir) ->
    %% The ID is stored, because a later command can spell the directory differently.
    Id = lists:concat([?NAME, "-", erlang:phash2(Dir)]),
    Empty = #{id => Id, name => ?NAME, url => ?HUB, key => nil, issued => false, public_key => ?PUBLIC_KEY,
              authorities => [], organizations => [], vendors => [], default_organizations => []},
    hd([maps:merge(Empty, Stored) || #{} = Stored <- terms_or_empty(path(Dir, ?STATE))] ++ [Empty]).

require_profile(Dir) ->
    is_profile(Dir) orelse fail("There is no profile in ~ts. See ~ts/setup", [Dir, ?HUB]),
    read_profile(Dir).

other_hubs_with_key(Key) ->
    Root = filename:dirname(default_directory()),
    [Name || Name <- list(Root) -- [?NAME],
             #{key := Stored, public_key := Pem} <- terms_or_empty(filename:join([Root, Name, ?STATE])),
             Stored == Key, Pem /= ?PUBLIC_KEY].

saved_command(Dir) ->
    ["escript ", shell_path(path(Dir, "hexhub-setup"))].

%% Each file is replaced atomically. Those that select the profile come last, so an interrupted
%% first setup has no effect.
write_profile(Dir, Old, #{authorities := Authorities} = New) ->
    Hex = hex_config(current_hex_config(Dir), Old, New),
    check(filelib:ensure_path(Dir), Dir),
    check(file:change_mode(Dir, 8#700), Dir),
    maps:get(public_key, Old) == ?PUBLIC_KEY orelse
        [delete(path(Dir, Cache)) || Cache <- filelib:wildcard("cache*", Dir)],
    write_terms(path(Dir, ?STATE), [New]),
    write(path(Dir, "hexhub-setup"), read(escript:script_name())),
    write_terms(path(Dir, "hex.config"), Hex),
    Authorities == [] orelse write(path(Dir, "cacerts.pem"), certificate_bundle(Authorities)),
    write(path(Dir, ?REBAR3_CONFIG "rebar.config.script"), embedded("rebar.config.script")),
    Rebar3 = path(Dir, ?REBAR3_CONFIG "rebar.config"),
    filelib:is_regular(Rebar3) orelse write(Rebar3, "%% Your rebar3 settings for this hub only.\n"),
    Dir == default_directory() orelse write(path(Dir, ?NAME ".hub"), "Identifies the hub to selectors.\n"),
    write(path(Dir, "env.sh"), shell_environment(Dir)),
    [write(path(Dir, Name), embedded(Name)) || Name <- ["select.script", "select.exs"]].

%% A new profile starts with the user's settings that contain no credential for a repository.
current_hex_config(Dir) ->
    case filelib:is_regular(path(Dir, "hex.config")) of
        true ->
            terms(path(Dir, "hex.config"));
        false ->
            Personal = personal_hex_config(),
            Copied = [http_proxy, https_proxy, no_proxy, http_timeout, http_concurrency, diff_command,
                      cooldown, cooldown_exclude_repos | [policy || uses_hub_api(Personal)]],
            [Setting || {Name, _} = Setting <- Personal, lists:member(Name, Copied)]
    end.

hex_config(Current, #{key := OldKey} = Old, #{key := Key} = New) ->
    Managed = hex_repositories(New),
    Replaced = maps:merge(hex_repositories(Old), Managed),
    Added = maps:filter(fun(Name, Entry) ->
        Name /= <<"hexpm">> andalso (is_elsewhere(Entry) orelse not is_map_key(Name, Replaced))
    end, maps:map(fun(_, Entry) -> move_entry(Entry, Old, New) end, repositories(Current))),
    Updated = maps:map(fun(_, Entry) -> update_entry(Entry, Old, New) end, Added),
    %% `api_key` would override a sign-in that the user added for publishing.
    Retained = without([api_url, '$hexhub', '$repos', mirror_url, trusted_mirror_url], Current) -- [{api_key, OldKey}],
    NeedsKey = maps:get(reads_api, New) andalso without([api_key | ?SIGN_IN], Retained) == Retained,
    %% A project's selector looks for the public URL.
    [{'$hexhub', <<?PUBLIC_URL "/repo">>} || ?HUB /= ?PUBLIC_URL] ++
        [{api_url, <<?HUB "/api">>}, {'$repos', maps:merge(Managed, Updated)}] ++
        [{api_key, Key} || NeedsKey] ++ Retained.

move_entry(#{url := Url} = Entry, #{url := From}, #{url := To}) when is_binary(Url) ->
    case string:prefix(Url, From ++ "/") of
        nomatch -> Entry;
        Path -> Entry#{url := utf8([To, "/", Path])}
    end;
move_entry(Entry, _, _) ->
    Entry.

update_entry(Entry, #{key := OldKey, public_key := OldPem}, #{key := Key, public_key := Pem}) ->
    Elsewhere = is_elsewhere(Entry),
    maps:map(fun
        (auth_key, Value) when Value == OldKey, Elsewhere -> nil;
        (auth_key, Value) when Value == OldKey -> Key;
        (public_key, Value) when Value == OldPem, not Elsewhere -> Pem;
        (_, Value) -> Value
    end, Entry).

hex_repositories(#{url := Url, key := Key, public_key := Pem, organizations := Organizations, vendors := Vendors}) ->
    Entry = fun(Path, PublicKey) ->
        #{url => utf8([Url | Path]), public_key => PublicKey, auth_key => Key, oauth_exchange => false}
    end,
    %% For `organization:`, Hex 2.6 sends only a token. The hub accepts a key in its place.
    Token = #{oauth_token => #{access_token => Key, expires_at => 4102444800}},
    Mirrored = [Name || #{name := Name, is_organization := true} <- Vendors],
    maps:from_list(
        [{<<"hexpm">>, Entry(["/repo"], Pem)}] ++
        [{Name, Entry(["/repos/", Name], Pem)} || Name <- Organizations] ++
        [{Name, Entry(["/upstreams/", Name], Own)} || #{name := Name, public_key := Own, is_organization := false} <- Vendors] ++
        %% The hub signs these again, so that the profile does not pin hex.pm's RSA key.
        [{Name, Entry(["/repo/repos/", Name], Pem)} || Name <- Mirrored] ++
        [{<<"hexpm:", Name/binary>>, Token} || Name <- Organizations ++ Mirrored, Key /= nil]).

repositories(HexConfig) ->
    proplists:get_value('$repos', HexConfig, #{}).

is_elsewhere(Entry) ->
    is_binary(maps:get(url, Entry, nil)) andalso not is_on_hub(Entry).

is_on_hub(#{url := Url}) when is_binary(Url) ->
    lists:any(fun(Base) -> string:prefix([Url, "/"], Base ++ "/") /= nomatch end, [?HUB, ?PUBLIC_URL]);
is_on_hub(_) ->
    false.

profile_problems(Dir, #{key := Key, public_key := Pem}) ->
    Config = terms(path(Dir, "hex.config")),
    Hexpm = maps:merge(#{auth_key => nil}, maps:get(<<"hexpm">>, repositories(Config), #{})),
    Expected = #{url => <<?HUB "/repo">>, auth_key => Key, public_key => Pem},
    Intact = maps:with(maps:keys(Expected), Hexpm) == Expected andalso
        without([mirror_url, trusted_mirror_url], Config) == Config andalso
        filelib:is_regular(path(Dir, "select.exs")),
    [format("The profile is incomplete or was modified. Run: ~ts", [saved_command(Dir)]) || not Intact].

%% The URLs remain, so that a later command never requests a private name from hex.pm.
remove_credentials(Dir, Old) ->
    New = Old#{key := nil, issued := false, reads_api := false, key_description := <<"none (signed out)">>},
    Config = without([api_key, repos_key | ?SIGN_IN], hex_config(current_hex_config(Dir), Old, New)),
    Repositories = maps:map(fun(_, Entry) ->
        case is_elsewhere(Entry) of
            true -> Entry;
            false -> maps:remove(oauth_token, Entry#{auth_key => nil})
        end
    end, repositories(Config)),
    write_terms(path(Dir, "hex.config"), lists:keystore('$repos', 1, Config, {'$repos', Repositories})),
    remove_rebar3_sign_in(path(Dir, ?REBAR3_CONFIG "hex.config")),
    write_terms(path(Dir, ?STATE), [New]),
    [delete(path(Dir, Leftover)) || Leftover <- filelib:wildcard("*.hexhub-*", Dir)].

%% In this order, an interrupted run leaves the profile unselected, and can be repeated.
delete_profile(Dir) ->
    Last = [?STATE, "hexhub-setup"],
    First = ["select.exs", "select.script", "env.sh", ?NAME ".hub", "hex.config", ?REBAR3_CONFIG "hex.config"],
    [delete(path(Dir, Name)) || Name <- First ++ (list(Dir) -- Last) ++ Last],
    _ = file:del_dir(Dir),
    _ = file:del_dir(filename:dirname(default_directory())).

%%% Selection of the profile for a whole machine. select.script does the same for one build.

variables(Dir) ->
    [{"HEX_HOME", Dir}, {"REBAR_GLOBAL_CONFIG_DIR", Dir}, {"REBAR_CACHE_DIR", path(Dir, "cache")},
     {"HEX_API_URL", ?HUB "/api"}, {"HEX_CDN", ?HUB "/repo"}
     | [{"HEX_CACERTS_PATH", File} || File <- [path(Dir, "cacerts.pem")], filelib:is_regular(File)]].

shell_environment(Dir) ->
    native(["# Selects this profile for every project. HEX_API_KEY belongs to the previous HEX_API_URL.\n",
            [["[ \"${HEX_API_URL:-}\" = ", quote(Url), " ] || "] || Url <- api_urls()], "unset HEX_API_KEY\n"
            "unset " ?STRAY_VARIABLES "\n",
            [["export ", Name, "=", quote(Value), "\n"] || {Name, Value} <- variables(Dir)],
            "command -v rebar3 >/dev/null || export PATH=\"$PATH:$HEX_HOME/bin\"\n"]).

stray_variables() ->
    [Name || Name <- string:lexemes(?STRAY_VARIABLES, " "), os:getenv(Name) /= false] ++
        ["HEX_API_KEY" || os:getenv("HEX_API_KEY") /= false, not lists:member(os:getenv("HEX_API_URL"), api_urls())].

api_urls() ->
    lists:usort([?HUB "/api", ?PUBLIC_URL "/api"]).

is_machine_wide(Dir) ->
    lists:all(fun(Name) -> same_file(os:getenv(Name, ""), Dir) end, ["HEX_HOME", "REBAR_GLOBAL_CONFIG_DIR"]).

%% GITHUB_ENV passes the profile to a job's later steps, but cannot unset a variable.
require_clean_job_environment() ->
    [fail("~ts would override the profile in later steps. Remove it from the job's environment.", [Name])
     || os:getenv("GITHUB_ENV", "") /= "", Name <- stray_variables()].

select_for_machine(Dir, Options) ->
    Lines = native([[Name, "=", Value, "\n"] || {Name, Value} <- variables(Dir)]),
    [check(file:write_file(File, Lines, [append]), File)
     || is_map_key("--machine", Options), [_ | _] = File <- [os:getenv("GITHUB_ENV", "")]],
    print("To use the profile in every project, run this in each shell:~n~n  . ~ts~n",
          [shell_path(path(Dir, "env.sh"))]).
