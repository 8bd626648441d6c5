%%% A request by mix or rebar3. Their proxy, trust store and version differ from this script's.

%% No package can have this name, so the hub returns 404 without its upstream.
-define(NO_PACKAGE, <<"hexhub-check">>).
%% No release has this version, so a tool fetches and verifies only the registry entry.
-define(NO_VERSION, "0.0.0-absent").
-define(SIGNATURE_ERROR, "(?i)signature|authenticity|unverified|key.list|root.key").

%% Returns `ok`, `{failed, Message}`, or `{unchecked, Reason}` if the check cannot be completed.
%% Each of `Projects` is checked with its own tool. Without any, the first available tool checks the profile.
check_fetch(_, _, _, #{"--no-check" := _}) ->
    {unchecked, "--no-check was given"};
check_fetch(Projects, Dir, Profile, _) ->
    Sample = sample_package(Profile),
    Check = fun(Tool, InProject) ->
        case find_program(atom_to_list(Tool), Dir) of
            [] -> unavailable;
            [Program | _] -> fetch_with(Tool, Program, InProject, Sample, Dir, Profile)
        end
    end,
    Order =
        case filelib:is_regular("rebar.config") andalso not filelib:is_regular("mix.exs") of
            true -> [rebar3, mix];
            false -> [mix, rebar3]
        end,
    Results =
        case lists:uniq([Tool || #{tool := Tool} <- Projects]) of
            [] -> [lists:foldl(fun(Tool, unavailable) -> Check(Tool, false); (_, Result) -> Result end, unavailable, Order)];
            Tools -> [Check(Tool, true) || Tool <- Tools]
        end,
    case {[Message || {failed, Message} <- Results], lists:keyfind(unchecked, 1, Results), lists:member(ok, Results)} of
        {[], {unchecked, _} = Unchecked, _} -> Unchecked;
        {[], _, true} -> ok;
        {[], _, false} -> {unchecked, "it needs mix with Hex, or rebar3, in this directory"};
        {Messages, _, _} -> {failed, lists:join("\n", Messages)}
    end.

fetch_with(mix, Mix, InProject, Sample, Dir, Profile) ->
    check_mix(Mix, InProject, Sample, Dir, Profile);
fetch_with(rebar3, Rebar3, _, Sample, Dir, Profile) ->
    Name = case Sample of nil -> ?NO_PACKAGE; _ -> Sample end,
    Files = [{"rebar.config", ["{deps, [{sample, \"" ?NO_VERSION "\", {pkg, '", Name, "'}}]}.\n{hexhub_check, true}.\n"]},
             {"rebar.config.script", "ok = file:set_cwd(filename:dirname(SCRIPT)), file:write_file(started, []), CONFIG.\n"}],
    with_files(Dir, Files, fun(Work) ->
        Variables = [{"REBAR_CONFIG", path(Work, "rebar.config")}, {"REBAR_CACHE_DIR", path(Work, "cache")},
                     {"REBAR_BASE_DIR", false}, {"REBAR_OFFLINE", false}, {"QUIET", false}, {"DEBUG", "1"}],
        Output = capture([Rebar3, "get-deps"], selection(Dir) ++ Variables),
        Stored = [Row || Index <- filelib:wildcard("cache/**/packages.idx", Work),
                         {ok, Table} <- [ets:file2tab(path(Work, Index))], Rows <- [ets:tab2list(Table)],
                         ets:delete(Table), Row <- Rows, element(3, element(2, Row)) == <<"hexpm">>],
        Cause = rebar3_cause(Output),
        case Stored /= [] orelse (Sample == nil andalso matches(Cause, "\\A\\{ok,\\{404")) of
            true -> report_fetch("rebar3", Sample);
            false ->
                case filelib:is_regular(path(Work, "started")) of
                    true -> fetch_failure(rebar3, Cause, Dir, Profile);
                    false -> unavailable
                end
        end
    end).

%% The cause is in a warning, in the debug line of a failed request, or at the end of the output.
%% Older versions describe a bad signature as a deprecated format, and advise disabling the check.
rebar3_cause(Output) ->
    IsUnverified = matches(Output, "record format that has been deprecated"),
    Parts = re:split([Output, "\n"], "get_package (?:request )?failed:? |Failed to update package \\S+ from repo \\S+[,:] "),
    case Parts of
        _ when IsUnverified -> "The registry entry is unverified.";
        [Whole] -> lists:join("\n", lists:reverse(lists:sublist(lists:reverse(string:lexemes(Whole, "\n")), 12)));
        _ -> re:replace(lists:last(Parts), "\\n +|\\n.*===>(?s).*", "", [global])
    end.

report_fetch(Client, nil) -> print("~ts reached the hub, which has no public package to verify now.", [Client]);
report_fetch(Client, Sample) -> print("~ts fetched and verified the registry entry of ~ts.", [Client, Sample]).

fetch_failure(Tool, Output, Dir, Profile) ->
    Known = #{mix => "Hex @NEWEST_HEX@ is the newest version that is known to work. "
                     "To install it, run: mix local.hex @NEWEST_HEX@ --force",
              rebar3 => "rebar3 @NEWEST_REBAR3@ is the newest version that is known to work. Install that version."},
    Plain = ["\nTo keep this version of Hex, use the plain setup: " ?PUBLIC_URL "/setup/plain"
             || Tool == mix, maps:get(has_open_mirror, Profile, false)],
    Advice =
        [{"unknown_ca|Unknown CA", format("Set HEX_CACERTS_PATH to the CA's PEM file, and run: ~ts --yes", [saved_command(Dir)])},
         {"tls_alert", "Check the hub's certificate. Hex requires TLS 1.2."},
         {?SIGNATURE_ERROR, ["The client rejected the hub's signature. ", maps:get(Tool, Known), Plain]},
         {"failed_connect|econnrefused|nxdomain|timeout|proxy|tunnel",
          "Check the tool's proxy settings. In a project, mix hex.config shows those of the profile."},
         {"Unknown repository", "Ask for access to that repository, or add it with mix hex.repo add in this project."},
         {"does not exist", "Check the package's name, and that your API key can fetch it."},
         {"", "Correct this error. If the build works, add --no-check to the setup."}],
    {failed, format("~p cannot fetch from the hub:~ts~n~ts",
                    [Tool, excerpt(Output, Profile), hd([Text || {Pattern, Text} <- Advice, matches(Output, Pattern)])])}.

%% A public package that the hub serves now. The hub's own suggestions need no upstream.
sample_package(#{key := Key} = Profile) ->
    case first_served(maps:get(sample_packages, Profile, []), Key) of
        nil -> first_served([Name || Names <- try_payload("/repo/names", Key), Name <- listed_names(Names, 2)], Key);
        Name -> Name
    end.

first_served([], _) ->
    nil;
first_served([Name | Rest], Key) ->
    case try_payload("/repo/packages/" ++ binary_to_list(Name), Key) of
        [<<10, _Releases/binary>>] -> Name;
        _ -> first_served(Rest, Key)
    end.

try_payload(Path, Key) ->
    [signed_payload(Path, Body) || Body <- try_download(Path, Key)].

listed_names(<<10, Encoded/binary>>, Count) when Count > 0 ->
    {<<10, Package/binary>>, Rest} = protobuf_field(Encoded, 0, 0),
    [element(1, protobuf_field(Package, 0, 0)) | listed_names(Rest, Count - 1)];
listed_names(_, _) ->
    [].
