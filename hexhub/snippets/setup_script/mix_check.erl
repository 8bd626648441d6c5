%%% The fetch check for mix. It uses only mix's public commands, because jobs install the newest Hex.

-define(HEX_FETCH_ERROR, "Failed to fetch record|No package with name|Could not verify|Unknown repository").
%% The hub's messages for an entry without releases, which Hex prints.
-define(EMPTY_ENTRY, "is blocked|was removed from").

check_mix(Mix, false, Sample, Dir, Profile) ->
    check_packages(Mix, terms(path(Dir, "hex.config")), [], Sample, Dir, Profile);
check_mix(Mix, true, Sample, Dir, Profile) ->
    case load_mix_project(Mix, Dir) of
        {error, Output} ->
            fetch_failure(mix, Output, Dir, Profile);
        {HexFile, Options, Private} ->
            Config = lists:ukeysort(1, Options ++ terms(HexFile)),
            Entry = fun(Name) -> maps:get(Name, repositories(Config), #{}) end,
            OnHub = [Package || {Repo, _} = Package <- Private, not is_elsewhere(Entry(Repo)),
                                not is_elsewhere(Entry(hd(string:split(Repo, ":"))))],
            case is_on_hub(Entry(<<"hexpm">>)) of
                true -> check_packages(Mix, Config, OnHub, Sample, Dir, Profile);
                false -> {failed, "This project does not use the profile. Unset HUB_PROFILE, and check its selector."}
            end
    end.

load_mix_project(Mix, Dir) ->
    with_files(Dir, [{"load.exs", embedded("project_dependencies.exs")}], fun(Work) ->
        Output = capture([Mix, "loadconfig"], [{"MIX_EXS", path(Work, "load.exs")}]),
        case read(path(Work, "result")) of
            <<>> -> {error, Output};
            Result -> binary_to_term(Result)
        end
    end).

check_packages(Mix, Config, Private, Sample, Dir, Profile) ->
    Packages =
        case [{<<"hexpm">>, Sample} || Sample /= nil] ++ Private of
            [] -> [{<<"hexpm">>, ?NO_PACKAGE}];
            Known -> Known
        end,
    case run_deps_get(Mix, Config, Packages, Dir) of
        {<<>>, _} ->
            unavailable;
        {Version, Output} ->
            case classify_hex_output(Output, Packages) of
                fetched -> report_fetch(["Hex ", Version], Sample);
                failed -> fetch_failure(mix, Output, Dir, Profile);
                unknown -> {unchecked, format("this script does not recognize the output of Hex ~ts:~ts~n"
                                              "Run mix deps.get to check the setup", [Version, excerpt(Output, Profile)])}
            end
    end.

%% Hex would hide a failure behind its cache, so it receives a new home. That has no sign-in,
%% because refreshing a copy would invalidate the original.
run_deps_get(Mix, Config, Packages, Dir) ->
    Files = [{"mix.exs", embedded("fetch_check.exs")}, {"input", term_to_binary({<<?NO_VERSION>>, Packages})}],
    with_files(Dir, Files, fun(Work) ->
        write_terms(path(Work, "hex.config"), without([unsafe_registry, policy | ?SIGN_IN], Config)),
        %% The variable is set only for the setup, so later commands must work without it.
        Unset = [{"HEX_CACERTS_PATH", false} || not is_machine_wide(Dir)],
        Own = [{"MIX_EXS", path(Work, "mix.exs")}, {"HEX_HOME", Work}, {"HEX_OFFLINE", "0"}
               | [{Name, false} || Name <- ["HEX_POLICY", "MIX_QUIET", "MIX_DEBUG", "MIX_DEPS_PATH"]]],
        Output = capture([Mix, "deps.get"], Unset ++ selection(Dir) ++ Own),
        {read(path(Work, "version")), without_announcements(Output)}
    end).

%% They accompany an entry that was served, and a rule's reason can resemble any error.
without_announcements(Output) ->
    re:replace(Output, "API warning: The hub blocks .*", "", [global, {return, binary}]).

%% Hex reports the missing version only after it has verified every entry. Output that is neither
%% this nor a known error must not stop a job whose build may work.
classify_hex_output(Output, Packages) ->
    HasError = matches(Output, ?HEX_FETCH_ERROR "|" ?EMPTY_ENTRY),
    IsExpected =
        case Packages of
            [{_, ?NO_PACKAGE}] -> matches(Output, "does not exist");
            _ -> matches(Output, ?NO_VERSION) andalso not HasError
        end,
    case {IsExpected, HasError orelse matches(Output, ?SIGNATURE_ERROR)} of
        {true, _} -> fetched;
        {false, true} -> failed;
        {false, false} -> unknown
    end.
