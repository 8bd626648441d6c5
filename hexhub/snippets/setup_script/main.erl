#!/usr/bin/env escript
%% Configures mix and rebar3 for the HexHub at @URL@.
%%
%% It writes a profile to ~/.hexhub/@NAME@, which applies only where it is selected.
%% It contacts only the hub, and changes your other configuration only with your consent.
-mode(interpret).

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
  logout                   Remove the API key from the profile.
  undo                     Sign out, and delete the profile.
  remove-old-setup         Remove the global configuration of HexHub 0.5.0 or earlier.

Options:
  --machine     Prepare the profile for every project, as in CI and Docker.
  --public      Fetch only public packages, without an API key.
  --dir DIR     Store the profile in DIR. Select it with DIR/env.sh.
  --no-install  Do not install Hex or rebar3.
  --yes         Accept every offered change.").

main(Arguments) ->
    _ = io:setopts([{encoding, file:native_name_encoding()}]),
    _ = io:setopts(standard_error, [{encoding, file:native_name_encoding()}]),
    ok = logger:set_primary_config(level, none),
    try
        list_to_integer(erlang:system_info(otp_release)) >= 25 orelse
            fail("This script requires Erlang/OTP 25 or later.", []),
        {Words, Options} = parse_arguments(Arguments, [], #{}),
        command(Words, profile_directory(Options), Options)
    catch
        throw:{failed, Message} ->
            warn("~ts", [Message]),
            halt(1);
        Class:Reason ->
            %% The complete reason could contain the API key.
            warn("Unexpected ~p: ~ts. Report this to the hub's administrator.", [Class, atoms(Reason)]),
            halt(1)
    end.

parse_arguments([], Words, Options) ->
    {lists:reverse(Words), Options};
parse_arguments(["run" | _] = Command, [], Options) ->
    {Command, Options};
parse_arguments(["--dir", [_ | _] = Dir | Rest], Words, Options) ->
    parse_arguments(Rest, Words, Options#{"--dir" => filename:absname(Dir)});
parse_arguments([Help | _], _, Options) when Help == "--help"; Help == "-h" ->
    {["help"], Options};
parse_arguments(["-" ++ _ = Flag | Rest], Words, Options) ->
    lists:member(Flag, ["--machine", "--public", "--no-install", "--yes"]) orelse usage_error(),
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
    is_map_key("--no-install", Options) orelse install_tools(Dir, New),
    offer_rebar3_authorities(New, Options),
    print("Setup succeeded. To check it later: ~ts status", [saved_command(Dir)]),
    report_old_setup(Dir),
    case is_map_key("--machine", Options) orelse Dir /= default_directory() of
        true -> select_for_machine(Dir, Options);
        false -> offer_selectors(Names, New, Options)
    end.

%% Runs every check, and returns the stored and the new profile. It writes nothing.
prepare_profile(Names, Dir, Options) ->
    require_complete_script(),
    require_own_directory(Dir),
    is_map_key("--machine", Options) andalso require_clean_job_environment(),
    [fail("~ts", [Problem]) || is_map_key("--machine", Options), Problem <- mirror_problems()],
    Old = read_profile(Dir),
    Authorities = configure_http(Old),
    verify_public_key(),
    Credential = choose_credential(Old, Options),
    try
        Access = verify_access(maps:get(key, Credential), Names),
        Default =
            case {is_map_key("--machine", Options), Names} of
                {true, [_]} -> Names;
                {true, _} -> [];
                {false, _} -> maps:get(default_organizations, Old)
            end,
        New = maps:merge(Old, maps:merge(Credential, Access)),
        {Old, New#{url := ?HUB, public_key := ?PUBLIC_KEY, authorities := Authorities,
                   default_organizations := Default}}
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
    Online =
        try
            configure_http(Profile),
            verify_public_key(),
            Access = verify_access(Key, []),
            Compared = [organizations, vendors, public_key],
            maps:with(Compared, Access#{public_key => ?PUBLIC_KEY}) == maps:with(Compared, Profile) orelse
                fail("The profile is signed out or outdated. Run: ~ts", [saved_command(Dir)]),
            unlisted_organization_problems(Projects, maps:merge(Profile, Access))
        catch
            throw:{failed, Message} -> [Message]
        end,
    case profile_problems(Dir, Profile) ++ project_problems(Projects, Dir, Profile) ++ Online of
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
    remove_credentials(Dir, Profile),
    revoke_stored_key(Profile),
    print("Signed out of ~ts.", [?HUB]).

undo(Dir) ->
    Profile = require_profile(Dir),
    remove_rebar3_authorities(Profile),
    delete_profile(Dir),
    revoke_stored_key(Profile),
    print("Deleted ~ts. If a shell profile reads its env.sh, remove that line.", [Dir]).
