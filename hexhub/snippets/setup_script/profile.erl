%%% The profile: a separate home directory for Hex and rebar3

-define(STATE, "profile.config").
-define(REBAR3_CONFIG, ".config/rebar3/").
-define(ENTRY_POINTS, ["hexhub-setup", "env.sh", "select.script", "select.exs"]).
-define(STRAY_VARIABLES, "@STRAY_VARIABLES@").

%% A profile stays in its directory when the hub's host name changes.
default_directory() ->
    hd([Dir || Name <- hub_names(), Dir <- [named_directory(Name)], is_profile(Dir)] ++ [named_directory(?NAME)]).

named_directory(Name) ->
    filename:join([home(), ".hexhub", Name]).

%% Projects and jobs that have another of the hub's names find a copy of ENTRY_POINTS in these.
other_directories(Dir, #{names := Names}) ->
    [Other || Dir == default_directory(), Name <- Names, Other <- [named_directory(Name)],
              not filelib:is_regular(path(Other, ?STATE))].

profile_directory(#{"--dir" := Dir}) ->
    Dir;
profile_directory(_) ->
    Saved = filename:dirname(filename:absname(escript:script_name())),
    case is_profile(Saved) andalso not same_file(Saved, default_directory()) of
        true -> Saved;
        false -> default_directory()
    end.

is_profile(Dir) ->
    [Name || #{name := Name} <- terms_or_empty(path(Dir, ?STATE)), lists:member(Name, hub_names())] /= [].

%% `undo` deletes the directory, so it must contain nothing but restored caches, which `undo` retains.
require_own_directory(Dir) ->
    Dir == default_directory() orelse is_profile(Dir) orelse
        [Name || Name <- list(Dir) -- restored_caches(Dir), not lists:prefix(?STATE ++ ".hexhub-", Name)] == [] orelse
        fail("~ts is not empty, and is not this hub's profile. Choose another directory.", [Dir]).

restored_caches(Dir) ->
    [Name || Dir /= default_directory(), not is_profile(Dir), Name <- list(Dir),
             lists:member(Name, ["packages", "cache", "cache.ets", "cache.bin"])].

read_profile(Dir) ->
    %% The ID is stored, because a later command can spell the directory differently.
    Id = lists:concat([?NAME, "-", erlang:phash2(Dir)]),
    Empty = #{id => Id, name => ?NAME, url => ?HUB, key => nil, issued => false, public_key => ?PUBLIC_KEY,
              authorities => [], organizations => [], vendors => [], default_organizations => [],
              names => [?NAME], signs_in => false, has_installers => false, restored => restored_caches(Dir)},
    hd([maps:merge(Empty, Stored) || #{} = Stored <- terms_or_empty(path(Dir, ?STATE))] ++ [Empty]).

require_profile(Dir) ->
    is_profile(Dir) orelse fail("There is no profile in ~ts. See ~ts/setup", [Dir, ?HUB]),
    read_profile(Dir).

other_hubs_with_key(Key) ->
    Root = filename:dirname(default_directory()),
    [Name || Name <- list(Root) -- hub_names(),
             #{key := Stored, public_key := Pem} <- terms_or_empty(filename:join([Root, Name, ?STATE])),
             Stored == Key, Pem /= ?PUBLIC_KEY].

saved_command(Dir) ->
    ["escript ", shell_path(path(Dir, "hexhub-setup"))].

%% Each file is replaced atomically. Those that select the profile come last, so an interrupted
%% first setup has no effect.
write_profile(Dir, Old, New) ->
    Hex = hex_config(current_hex_config(Dir), Old, New),
    check(filelib:ensure_path(Dir), Dir),
    check(file:change_mode(Dir, 8#700), Dir),
    maps:get(public_key, Old) == ?PUBLIC_KEY orelse
        [delete(path(Dir, Cache)) || Cache <- ["cache/hex" | filelib:wildcard("cache*", Dir) -- maps:get(restored, New)]],
    write_terms(path(Dir, ?STATE), [New]),
    write(path(Dir, "hexhub-setup"), read(get(script))),
    write_terms(path(Dir, "hex.config"), Hex),
    write_bundles(Dir, New),
    write(path(Dir, ?REBAR3_CONFIG "rebar.config.script"), embedded("rebar.config.script")),
    Rebar3 = path(Dir, ?REBAR3_CONFIG "rebar.config"),
    filelib:is_regular(Rebar3) orelse write(Rebar3, "%% Your rebar3 settings for this hub only.\n"),
    [write(path(Dir, Name ++ ".hub"), "Identifies the hub to selectors.\n") || Dir /= default_directory(), Name <- hub_names()],
    write(path(Dir, "env.sh"), shell_environment(Dir, New)),
    [write(path(Dir, Name), embedded(Name)) || Name <- ["select.script", "select.exs"]],
    [write(path(Other, Name), read(path(Dir, Name))) || Other <- other_directories(Dir, New), Name <- ?ENTRY_POINTS].

%% A new profile starts with the user's settings that contain no credential for a repository.
current_hex_config(Dir) ->
    case filelib:is_regular(path(Dir, "hex.config")) of
        true ->
            terms(path(Dir, "hex.config"));
        false ->
            Personal = personal_hex_config(),
            Copied = [http_proxy, https_proxy, no_proxy, http_timeout, http_concurrency, diff_command,
                      cooldown, cooldown_exclude_repos | [Name || uses_hub_api(Personal), Name <- [policy, policy_enforce_lock]]],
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
    NeedsKey = maps:get(reads_api, New) andalso not maps:get(signs_in, New) andalso
        without([api_key | ?SIGN_IN], Retained) == Retained,
    %% A selector recognizes a profile in another directory by the URL that the project names.
    [{'$hexhub', utf8([Url, "/repo"])} || Url <- [project_url()], Url /= ?HUB] ++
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
    Entry = fun(Path) ->
        #{url => utf8([Url | Path]), public_key => Pem, auth_key => Key, oauth_exchange => false}
    end,
    %% For `organization:`, Hex 2.6 sends only a token. The hub accepts a key in its place.
    Token = #{oauth_token => #{access_token => Key, expires_at => 4102444800}},
    Mirrored = [Name || #{name := Name, is_organization := true} <- Vendors],
    maps:from_list(
        [{<<"hexpm">>, Entry(["/repo"])}] ++
        [{Name, Entry(["/repos/", Name])} || Name <- Organizations] ++
        %% The hub signs these again, so that it can omit blocked releases.
        [{Name, Entry(["/repo/repos/", Name])} || #{name := Name} <- Vendors] ++
        [{<<"hexpm:", Name/binary>>, Token} || Name <- Organizations ++ Mirrored, Key /= nil]).

repositories(HexConfig) ->
    proplists:get_value('$repos', HexConfig, #{}).

is_elsewhere(Entry) ->
    is_binary(maps:get(url, Entry, nil)) andalso not is_on_hub(Entry).

is_on_hub(#{url := Url}) when is_binary(Url) ->
    lists:any(fun(Base) -> string:prefix([Url, "/"], Base ++ "/") /= nomatch end, hub_urls());
is_on_hub(_) ->
    false.

profile_problems(Dir, #{key := Key, public_key := Pem} = Profile) ->
    Config = terms(path(Dir, "hex.config")),
    Hexpm = maps:merge(#{auth_key => nil}, maps:get(<<"hexpm">>, repositories(Config), #{})),
    Expected = #{url => <<?HUB "/repo">>, auth_key => Key, public_key => Pem},
    Intact = maps:with(maps:keys(Expected), Hexpm) == Expected andalso
        %% `mix hex.user deauth` removes the organizations.
        [Name || <<"hexpm:", _/binary>> = Name <- maps:keys(hex_repositories(Profile))] -- maps:keys(repositories(Config)) == [] andalso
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
delete_profile(Dir, #{restored := Restored} = Profile) ->
    Others = other_directories(Dir, Profile),
    [delete(path(Other, Name)) || Other <- Others, Name <- lists:reverse(?ENTRY_POINTS)],
    Last = [?STATE, "hexhub-setup"],
    First = ["select.exs", "select.script", "env.sh"] ++ filelib:wildcard("*.hub", Dir) ++
        ["hex.config", ?REBAR3_CONFIG "hex.config"],
    [delete(path(Dir, Name)) || Name <- First ++ (list(Dir) -- (Last ++ Restored)) ++ Last],
    [file:del_dir(Empty) || Empty <- [Dir | Others] ++ [filename:dirname(default_directory())]].
