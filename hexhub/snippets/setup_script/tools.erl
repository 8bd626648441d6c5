%%% Hex, rebar3 and the build commands

install_tools(Dir, #{has_upstream := HasUpstream}) ->
    case {os:find_executable("mix"), os:find_executable("rebar3")} of
        {false, false} when HasUpstream ->
            install_rebar3(path(Dir, "bin/rebar3"));
        {false, _} ->
            ok;
        _ ->
            %% Elixir before 1.15 reads only HEX_MIRROR.
            Mirror = [{Name, ?HUB} || HasUpstream, Name <- ["HEX_MIRROR", "HEX_BUILDS_URL"]],
            %% mix leaves the project before it loads any of its files.
            with_files(Dir, [{"mix.exs", "File.cd!(__DIR__)\n"}], fun(Work) ->
                [execute("mix", [Task, "--force", "--if-missing"], Dir, [{"MIX_EXS", path(Work, "mix.exs")} | Mirror]) == 0 orelse
                     fail("The profile was saved, but mix ~ts failed. Run the setup again, or add --no-install.", [Task])
                 || Task <- ["local.hex", "local.rebar"]]
            end)
    end.

install_rebar3(File) ->
    Otp = list_to_integer(erlang:system_info(otp_release)),
    Rows = string:lexemes(binary_to_list(download("/installs/rebar.csv", nil)), ["\r\n", $\n]),
    Builds = [{list_to_integer(Release), [string:to_integer(Part) || Part <- string:lexemes(Version, ".")],
               Checksum, lists:concat(["/installs/", Elixir, "/rebar3-", Version, "-otp-", Release])}
              || Row <- Rows, [Version, Checksum, Elixir, Release | _] <- [string:lexemes(Row, ",")],
                 list_to_integer(Release) =< Otp],
    Builds /= [] orelse fail("The hub has no rebar3 for OTP ~b. Install it, or add --no-install.", [Otp]),
    {_, _, Expected, Path} = lists:max(Builds),
    Program = download(Path, nil),
    string:equal(binary:encode_hex(crypto:hash(sha512, Program)), Expected, true) orelse
        fail("~ts~ts does not match its checksum. Run the setup again.", [?HUB, Path]),
    write(File, Program),
    check(file:change_mode(File, 8#755), File),
    print("Installed ~ts. Add its directory to PATH.", [File]).

run_build(Dir, Program, Arguments) ->
    #{key := Key} = Profile = require_profile(Dir),
    [fail("~ts", [Problem]) || Problem <- profile_problems(Dir, Profile) ++ mirror_problems()],
    selects_other_hub(projects()) andalso fail("This project selects another hub. Use that hub's hexhub-setup.", []),
    rebuild_bundles(Dir),
    configure_http(Profile),
    Settings = temporary_name(path(Dir, "gitconfig")),
    Installer = temporary_name(path(Dir, "install.exs")),
    Tool = filename:basename(Program),
    Status =
        try
            write(Settings, git_settings(Dir, Tool, Key)),
            Count = os:getenv("GIT_CONFIG_COUNT", "0"),
            Variables = [{"HUB_KEY", Key /= nil andalso binary_to_list(Key)},
                         {"GIT_CONFIG_KEY_" ++ Count, "include.path"}, {"GIT_CONFIG_VALUE_" ++ Count, Settings},
                         {"GIT_CONFIG_COUNT", integer_to_list(list_to_integer("0" ++ Count) + 1)}],
            Result = execute(Program, Arguments, Dir, reading_key(Arguments, Profile) ++ builds_variable(Profile) ++ Variables),
            Fetched = Tool == "mix" andalso Arguments -- ["deps.get", "deps.update"] /= Arguments,
            Result == 0 andalso Fetched andalso install_downloads(Installer, Dir, Variables),
            warn_about_stale_repositories(Tool, Key),
            Result
        after
            [delete(File) || File <- [Settings, Installer]]
        end,
    halt(Status).

%% select.exs does the same in a project.
reading_key(Arguments, Profile) ->
    [{"HEX_API_KEY", binary_to_list(Key)}
     || #{signs_in := true, reads_api := true, key := Key} <- [Profile],
        matches(utf8(lists:join(" ", Arguments)), "@READING_TASKS@"),
        os:getenv("HEX_API_KEY") == false orelse lists:member("HEX_API_KEY", stray_variables())].

install_downloads(Installer, Dir, Variables) ->
    write(Installer, download("/sources/-/install.exs", nil)),
    execute("elixir", [Installer], Dir, Variables) == 0 orelse
        warn("The build will download the missing files from their origins.", []).

%% mix and rebar3 hide Git's own warnings. This follows the command, whose fetch revalidates the
%% repositories and can add one to the lock file.
warn_about_stale_repositories(Tool, Key) ->
    try
        [warn("warning: ~ts", [Text])
         || matches([read(Lock) || Lock <- lock_files(Tool)], "\\{:?git"),
            <<"# warning: ", Text/binary>> <- binary:split(hub_git_settings(Tool, Key), <<"\n">>, [global])]
    catch
        throw:{failed, Message} -> warn("warning: The Git dependencies may be outdated. ~ts", [Message])
    end.

lock_files(Tool) ->
    Locks = ["mix.lock" || Tool /= "rebar3"] ++ ["rebar.lock" || Tool /= "mix"],
    [Lock || Lock <- Locks, filelib:is_regular(Lock)].

hub_git_settings(Tool, Key) ->
    Path = "/sources/-/gitconfig",
    case lock_files(Tool) of
        [] -> download(Path, Key);
        [Lock | _] -> successful_body(Path, request(put, Path, Key, {"application/octet-stream", read(Lock)}))
    end.

%% They apply to one command, because the mirror's stale refs must not affect the user's own clones.
git_settings(Dir, Tool, Key) ->
    %% Git would send a header to the target of a redirect too. The empty value resets the user's
    %% helpers, which would store the key.
    [hub_git_settings(Tool, Key),
     "\n[credential \"" ?HUB "\"]\nhelper =\nhelper = \"!f() { echo username=@GIT_LOGIN@; echo password=$HUB_KEY; }; f\"\n",
     [native(["[http \"" ?HUB "\"]\nsslCAInfo = \"", File, "\"\n"]) || {"HEX_CACERTS_PATH", File} <- variables(Dir)]].
