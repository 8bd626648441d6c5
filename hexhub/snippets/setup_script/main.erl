#!/usr/bin/env escript
%% Configures mix and rebar3 for the HexHub at @URL@.
%%
%% It writes a profile to ~/.hexhub/@NAME@, which applies only where it is selected.
%% It contacts only the hub, and changes your other configuration only with your consent.
-mode(interpret).
-export([main/1, start/1]).

%% Requests go to HUB, which can be a read replica. Projects always name PUBLIC_URL.
-define(HUB, "@URL@").
-define(PUBLIC_URL, "@PUBLIC_URL@").
-define(NAME, "@NAME@").
-define(PUBLIC_KEY, <<"@PUBLIC_KEY@">>).
-define(USAGE, "Usage: escript hexhub-setup [COMMAND] [OPTIONS]

Commands:
  setup [ORGANIZATION...]  Create or update the profile (default). It uses HUB_KEY, the stored
                           API key, or the browser. The key must read each named organization.
  login [ORGANIZATION...]  The same, but always sign in through the browser.
  status                   Check the profile, and the project in this directory.
  run PROGRAM [ARG...]     Run a build command with the profile and the hub's allowed sources.
  logout                   Remove the API key and mix's sign-in from the profile.
  undo                     Sign out, and delete the profile.
  remove-old-setup         Remove the global configuration of HexHub 0.5.0 or earlier.

Options:
  --machine     Prepare the profile for every project, as in CI and Docker.
  --public      Fetch only public packages, without an API key.
  --dir DIR     Store the profile in DIR. Select it with DIR/env.sh.
  --no-install  Do not install Hex or rebar3.
  --no-check    Do not end the setup with a request by mix or rebar3.
  --yes         Accept every offered change. It never converts a project's former lines,
                and never declares a library a private fork.").

main(Arguments) ->
    _ = io:setopts([{encoding, file:native_name_encoding()}]),
    _ = io:setopts(standard_error, [{encoding, file:native_name_encoding()}]),
    ok = logger:set_primary_config(level, none),
    try
        list_to_integer(erlang:system_info(otp_release)) >= 25 orelse
            fail("This script requires Erlang/OTP 25 or later.", []),
        {ok, Forms} = epp:parse_file(escript:script_name(), []),
        Functions = maps:from_list([{{Name, Arity}, {Line, Clauses}} || {function, Line, Name, Arity, Clauses} <- Forms]),
        (interpreter(Functions))(start, [Arguments])
    catch
        throw:{failed, Message} ->
            warn("~ts", [Message]),
            halt(1);
        error:{crashed, Reason, Calls} ->
            %% The complete reason, like an argument, could contain the API key.
            Locations = [format("~n  in ~p/~b, defined in line ~p", Call) || Call <- lists:sublist(lists:reverse(Calls), 6)],
            warn("Unexpected error: ~ts~ts~nReport this to the hub's administrator.", [atoms(Reason), Locations]),
            halt(1)
    end.

%% Calls this script's functions, and records them in a crash. escript's own interpreter omits them
%% from the stack trace, and compiling would delay every command by seconds.
interpreter(Functions) ->
    fun Call(Name, Arguments) ->
        {Line, Clauses} = maps:get({Name, length(Arguments)}, Functions),
        Location = [Name, length(Arguments), Line],
        try
            {Body, Bindings} = erl_eval:match_clause(Clauses, Arguments, erl_eval:new_bindings(), none),
            element(2, erl_eval:exprs(Body, Bindings, {value, Call}))
        catch
            error:{crashed, Reason, Calls} -> error({crashed, Reason, [Location | Calls]});
            Class:Reason when Class /= throw -> error({crashed, Reason, [Location]})
        end
    end.

start(Arguments) ->
    put(script, filename:absname(escript:script_name())),
    {Words, Options} = parse_arguments(Arguments, [], #{}),
    command(Words, profile_directory(Options), Options).

parse_arguments([], Words, Options) ->
    {lists:reverse(Words), Options};
parse_arguments(["run" | _] = Command, [], Options) ->
    {Command, Options};
parse_arguments(["--dir", [_ | _] = Dir | Rest], Words, Options) ->
    parse_arguments(Rest, Words, Options#{"--dir" => filename:absname(Dir)});
parse_arguments([Help | _], _, Options) when Help == "--help"; Help == "-h" ->
    {["help"], Options};
parse_arguments(["-" ++ _ = Flag | Rest], Words, Options) ->
    lists:member(Flag, ["--machine", "--public", "--no-install", "--no-check", "--yes"]) orelse usage_error(),
    parse_arguments(Rest, Words, Options#{Flag => true});
parse_arguments([Word | Rest], Words, Options) ->
    parse_arguments(Rest, [Word | Words], Options).

usage_error() ->
    warn(?USAGE, []),
    halt(2).

command(["help"], _, _) -> print(?USAGE, []);
command(["status"], Dir, _) -> status(Dir);
command(["logout"], Dir, _) -> logout(Dir);
command(["undo"], Dir, _) -> undo(Dir);
command(["remove-old-setup"], _, Options) -> remove_old_setup(Options);
command(["run", Program | Arguments], Dir, _) -> run_build(Dir, Program, Arguments);
command(["run"], _, _) -> usage_error();
command(["login" | Names], Dir, Options) -> setup(Names, Dir, Options#{login => true});
command(["setup" | Names], Dir, Options) -> setup(Names, Dir, Options);
command(Names, Dir, Options) -> setup(Names, Dir, Options).

setup(Arguments, Dir, Options) ->
    Names = [utf8(Argument) || Argument <- Arguments],
    {Old, New} =
        try
            prepare_profile(Names, Dir, Options)
        catch
            throw:{failed, Message} -> fail("~ts~nNothing was changed.", [Message])
        end,
    write_profile(Dir, Old, New),
    maps:get(key, Old) == maps:get(key, New) orelse revoke_if_issued(Old),
    maps:get(public_key, Old) == ?PUBLIC_KEY orelse
        print("The hub's signing key has changed. Check its fingerprint with an administrator.", []),
    describe_profile(Dir, New),
    [warn("This API key cannot fetch from ~ts, which the profile had. Its projects will fail. "
          "To restore it, run: ~ts login", [Name, saved_command(Dir)])
     || Name <- maps:get(organizations, Old) -- maps:get(organizations, New)],
    is_map_key("--no-install", Options) orelse install_tools(Dir, New),
    offer_rebar3_authorities(Dir, New, Options),
    report_old_setup(Dir),
    %% A job may not be able to load its project yet, so only its profile is checked.
    Folders = [Folder || is_laptop(Dir, Options), Folder <- choose_directories(Dir, Options)],
    Before = file_contents(Folders),
    case is_laptop(Dir, Options) of
        true -> offer_selectors(Folders, Before, Names, Dir, New, Options);
        false -> [warn("~ts", [Problem]) || Problem <- other_hub_problems(active_selectors(default_projects()))]
    end,
    is_laptop(Dir, Options) andalso describe_nested_projects(Dir),
    FindProblems = fun(Projects) -> project_problems(Projects, Dir, New) ++ unlisted_organization_problems(Projects, New) end,
    Result =
        case in_each(Folders, FindProblems) of
            [] when Folders == [] -> check_new_profile([], Dir, New, Options);
            [] -> check_directories(Folders, Dir, New, Options);
            Problems -> {failed, lists:join("\n", [about(Folder, Problem) || {Folder, Problem} <- Problems])}
        end,
    case Result of
        ok -> print("Setup succeeded. To check it later: ~ts status", [saved_command(Dir)]);
        {unchecked, Reason} -> warn("The profile was saved, but no fetch was checked: ~ts.", [Reason]);
        {failed, Failure} ->
            describe_commit(Folders, Before),
            fail("The profile was saved, but the setup is incomplete. ~ts", [Failure])
    end,
    describe_commit(Folders, Before),
    is_laptop(Dir, Options) orelse select_for_machine(Dir, New, Options).

is_laptop(Dir, Options) ->
    Dir == default_directory() andalso not is_map_key("--machine", Options).

%% Stops at the first failure, which the other projects would usually repeat.
check_directories(Folders, Dir, Profile, Options) ->
    lists:foldl(fun
        (_, {failed, _} = Failure) ->
            Failure;
        (Folder, Earlier) ->
            Folders == ["."] orelse print("Checking ~ts", [Folder]),
            case in_directory(Folder, fun() -> check_new_profile(projects(), Dir, Profile, Options) end) of
                ok -> Earlier;
                {failed, Message} -> {failed, about(Folder, Message)};
                Unchecked -> Unchecked
            end
    end, ok, Folders).

%% Only the tool can show that the hub's CA is in the system's store, but not in its own list.
check_new_profile(Projects, Dir, Profile, Options) ->
    Result = check_fetch(Projects, Dir, Profile, Options),
    case [Message || not has_bundle(Profile), {failed, Message} <- [Result], matches(utf8(Message), "unknown_ca|Unknown CA")] of
        [] ->
            Result;
        _ ->
            Trusting = Profile#{has_bundle := true},
            write_profile(Dir, Profile, Trusting),
            offer_rebar3_authorities(Dir, Trusting, Options),
            check_fetch(Projects, Dir, Trusting, Options)
    end.

%% Runs every check, and returns the stored and the new profile. It writes nothing.
prepare_profile(Names, Dir, Options) ->
    require_complete_script(),
    require_own_directory(Dir),
    is_map_key("--machine", Options) andalso require_clean_job_environment(),
    [fail("~ts", [Problem]) || is_map_key("--machine", Options), Problem <- mirror_problems()],
    Old = read_profile(Dir),
    configure_http(Old),
    verify_public_key(),
    Trust = choose_authorities(Old),
    Credential = choose_credential(Old, Options),
    try
        Access = verify_access(maps:get(key, Credential), Names),
        Default =
            case {is_map_key("--machine", Options), Names} of
                {true, [_]} -> Names;
                {true, _} -> [];
                {false, _} -> maps:get(default_organizations, Old)
            end,
        New = maps:merge(maps:merge(Old, Trust), maps:merge(Credential, Access)),
        %% Only a selector can supply the key to single tasks.
        SignsIn = is_laptop(Dir, Options) andalso not is_machine_wide(Dir) andalso
            maps:get(is_read_only, Access, maps:get(issued, New)),
        {Old, New#{url := ?HUB, public_key := ?PUBLIC_KEY, default_organizations := Default, signs_in := SignsIn,
                   names := lists:usort(maps:get(names, Old) ++ hub_names())}}
    catch
        throw:Failure ->
            maps:get(key, Credential) == maps:get(key, Old) orelse revoke_if_issued(Credential),
            throw(Failure)
    end.

status(Dir) ->
    #{key := Key} = Profile = require_profile(Dir),
    describe_profile(Dir, Profile),
    report_old_setup(Dir),
    Found = projects(),
    Projects = [Project || not selects_other_hub(Found), Project <- Found],
    describe_selection(Projects, Dir),
    describe_nested_projects(Dir),
    Local = profile_problems(Dir, Profile) ++ other_hub_problems(active_selectors(Found)) ++
        project_problems(Projects, Dir, Profile),
    Online =
        try
            configure_http(Profile),
            verify_public_key(),
            Access = verify_access(Key, []),
            Compared = [organizations, vendors, public_key],
            maps:with(Compared, Access#{public_key => ?PUBLIC_KEY}) == maps:with(Compared, Profile) orelse
                fail("The profile is signed out or outdated. Run: ~ts", [saved_command(Dir)]),
            rebuild_bundles(Dir),
            Current = maps:merge(Profile, Access),
            Selected = [Project || Project <- Projects,
                                   is_machine_wide(Dir) orelse (Dir == default_directory() andalso has_selector(Project))],
            unlisted_organization_problems(Projects, Current) ++
                case Local == [] andalso check_fetch(Selected, Dir, Current, #{}) of
                    {failed, Failure} -> [Failure];
                    {unchecked, Reason} -> [format("No fetch was checked: ~ts.", [Reason])];
                    _ -> []
                end
        catch
            throw:{failed, Message} -> [Message]
        end,
    case Local ++ Online of
        [] -> print("The profile can fetch from the hub.", []);
        Problems -> fail("~ts", [lists:join("\n", Problems)])
    end.

describe_profile(Dir, #{organizations := Organizations, vendors := Vendors} = Profile) ->
    print("Hub:           ~ts", [?HUB]),
    print("Signing key:   ~ts", [maps:get(fingerprint, Profile)]),
    print("Profile:       ~ts", [Dir]),
    print("API key:       ~ts", [maps:get(key_description, Profile)]),
    Repositories = ["hexpm" | Organizations] ++ [Name || #{name := Name} <- Vendors],
    print("Repositories:  ~ts", [lists:join(", ", Repositories)]),
    [print("In mix, ~ts names another server. To use the hub's, run mix hex.repo remove ~ts, then the setup.", [Name, Name])
     || {Name, Entry} <- maps:to_list(repositories(terms_or_empty(path(Dir, "hex.config")))),
        lists:member(Name, Repositories), is_elsewhere(Entry)],
    maps:get(has_upstream, Profile) orelse
        print("This hub has no upstream, so the profile cannot fetch hex.pm's packages.", []).

logout(Dir) ->
    Profile = require_profile(Dir),
    SignIn = stored_sign_in(Dir),
    remove_credentials(Dir, Profile),
    revoke_sign_in(SignIn, Profile),
    revoke_stored_key(Profile),
    print("Signed out of ~ts.", [?HUB]).

undo(Dir) ->
    Remaining = [["\n", describe_undo()] || Dir == default_directory()],
    %% After the first project, the profile is already deleted.
    case Remaining /= [] andalso not is_profile(Dir) of
        true -> print("This machine has no profile in ~ts.~ts", [Dir, Remaining]);
        false -> undo(Dir, require_profile(Dir), Remaining)
    end.

undo(Dir, Profile, Remaining) ->
    SignIn = stored_sign_in(Dir),
    remove_rebar3_authorities(Dir, Profile),
    delete_profile(Dir, Profile),
    revoke_sign_in(SignIn, Profile),
    revoke_stored_key(Profile),
    print("Deleted the profile in ~ts. If a shell profile reads its env.sh, remove that line.~ts", [Dir, Remaining]).
