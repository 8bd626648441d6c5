%%% The checks of a project's files, for the setup and the status command

describe_selection(Projects, Dir) ->
    Selecting = [Project || Project <- Projects, has_selector(Project)],
    print("Selected by:   ~ts", [case {is_machine_wide(Dir), lists:usort([File || #{selector := File} <- Selecting])} of
                                     {true, _} -> "the environment, for every project";
                                     {_, []} -> "nothing in this directory";
                                     {_, Files} -> lists:join(", ", Files)
                                 end]),
    [Project || #{tool := mix, file := File} = Project <- Selecting,
                has_old_selector(Project) orelse not matches(code(File), "\\bhexhub:")] == [] orelse
        warn("This project lacks the current lines for editors and CI. To add them, run: ~ts", [saved_command(Dir)]),
    [warn("Git does not track ~ts, so a clone would lack the selector. Run: ~ts", [File, git_add([File])])
     || File <- untracked_selectors(Projects)].

%% `git commit -a` omits them.
untracked_selectors(Projects) ->
    [File || [_ | _] = Git <- [os:find_executable("git")],
             File <- lists:usort([Selector || #{selector := Selector} = Project <- Projects, has_selector(Project)]),
             matches(capture([Git, "ls-files", "-t", "--others", "--", File], []), "(?m)^\\? ")].

git_add(Files) ->
    ["git add" | [[" ", case matches(utf8(File), "\\A[\\w./-]+\\z") of true -> File; false -> quote(File) end] || File <- Files]].

file_contents(Projects) ->
    [{File, read(File)} || File <- lists:usort([Each || #{file := Own, selector := Selector} <- Projects, Each <- [Own, Selector]])].

describe_commit(Projects, Before) ->
    Files = lists:usort([File || {File, _} <- file_contents(Projects) -- Before] ++ untracked_selectors(Projects)),
    Files == [] orelse print("~nCommit these files together:~n~n  ~ts~n", [git_add(Files)]).

%% Behind an air gap, the environment selects the profile, and HUB_PROFILE=off skips the selector.
active_selectors(Projects) ->
    [Project || os:getenv("HUB_PROFILE") /= "off", Project <- Projects].

other_hub_problems(Projects) ->
    Others = [Project || Project <- Projects, selects_other_hub([Project])],
    [format("This project selects another hub, or a former URL of this one. To use ~ts, remove these lines, "
            "and run the setup again:~n~ts~n~nIf many projects have a former URL, ask an administrator to add it to "
            "HEXHUB_ALTERNATE_URLS instead, and run the command on ~ts/setup again.",
            [?PUBLIC_URL, describe_removal(Others), ?HUB])
     || Others /= []].

%% They are neither loaded nor edited, because some are public examples. A monorepo's root may be no project.
describe_nested_projects(Projects, Dir) ->
    Nested = [filename:dirname(File)
              || Projects /= [] orelse not same_file(".", home()), not is_machine_wide(Dir),
                 Top <- filelib:wildcard("*"),
                 not lists:member(hd(Top), "._"), not lists:member(Top, ["deps", "node_modules", "priv", "test", "tmp"]),
                 Below <- filelib:wildcard("mix.exs", Top) ++ filelib:wildcard("*/mix.exs", Top), File <- [path(Top, Below)],
                 [Known || #{file := Known} <- Projects, Known == File] == [],
                 Config <- [beside(File, hd(literal_option(File, "config_path") ++ ["config/config.exs"]))],
                 not (filelib:is_regular(Config) andalso has_selector(#{selector => Config}))],
    Nested == [] orelse
        print("These nested projects have no selector, so mix uses hex.pm in their directories: ~ts~n"
              "To change that, run the setup in each.", [lists:join(", ", Nested)]).

project_problems([], _, _) ->
    [];
project_problems(Projects, Dir, Profile) ->
    MachineWide = is_machine_wide(Dir),
    {Selecting, Others} = lists:partition(fun(Project) -> has_selector(Project) end, Projects),
    lists:usort([format("This project has private dependencies, but ~ts does not select the profile. "
                        "~p would use hex.pm. Run: ~ts", [File, Tool, saved_command(Dir)])
                 || not MachineWide, #{tool := Tool, selector := File} = Project <- Others,
                    has_private_dependencies(Project, Profile)]) ++
        [format("~ts sets api_url without a selector, so signing in would replace your hex.pm sign-in. Run: ~ts",
                [File, saved_command(Dir)])
         || not MachineWide, #{tool := mix, file := File} <- Others, pins_api_url(File)] ++
        variable_path_problems([Project || not MachineWide, Project <- Projects,
                                           has_selector(Project) orelse has_private_dependencies(Project, Profile)]) ++
        [Problem || MachineWide orelse Selecting /= [], Problem <- mirror_problems()] ++
        [format("~ts replaces the profile's repositories. Remove the word replace from its repos term.", [File])
         || #{tool := rebar3, file := File} <- Selecting ++ [Other || MachineWide, Other <- Others],
            {hex, Hex} <- terms(File), {repos, replace, _} <- Hex] ++
        [format("~ts lists ~ts, from which your API key cannot fetch. Remove that entry, or check its name and your membership.", [File, Name])
         || #{tool := rebar3, file := File} <- Selecting, {hex, Hex} <- terms(File), {repos, Entries} <- Hex,
            #{name := <<"hexpm:", _/binary>> = Name} = Entry <- Entries,
            not is_map_key(repo_url, Entry), not is_map_key(Name, hex_repositories(Profile))] ++
        [format("~ts overrides the profile. Unset it.", [Name]) || MachineWide, Name <- stray_variables()].

%% A mirror replaces the hub's URL, and a trusted one receives its key.
mirror_problems() ->
    [format("The ~ts in mix.exs overrides the profile. Remove it.", [Name])
     || Name <- ["mirror_url", "trusted_mirror_url"], matches(code("mix.exs"), ["\\b", Name, ":\\s"])].

has_private_dependencies(#{tool := Tool, file := File} = Project, #{organizations := Organizations, vendors := Vendors}) ->
    Files = build_files(Project),
    lists:any(fun(Name) ->
        case Tool of
            rebar3 ->
                lists:any(fun(Config) -> lists:member(Name, rebar3_repositories(Config)) end, Files);
            mix ->
                Quoted = ["[\":](\\w+:)?\\Q", Name, "\\E\\b"],
                matches([code(Source) || Source <- Files], ["((repo|organization):|@\\w*(repo|org)\\w*)\\s+", Quoted]) orelse
                    matches(read(beside(File, "mix.lock")), ["\\], ", Quoted])
        end
    end, Organizations ++ [Name || #{name := Name} <- Vendors]).

%% rebar3's files do not record a dependency's repository, so only the hub can identify a private one.
unlisted_organization_problems(Projects, #{organizations := Organizations} = Profile) ->
    UsesDefault = fun(Project) ->
        maps:get(default_organizations, Profile) /= [] andalso
            (has_selector(Project) orelse is_profile(os:getenv("REBAR_GLOBAL_CONFIG_DIR", "")))
    end,
    Unlisted = [{File, Package}
                || #{tool := rebar3, file := File} = Project <- Projects, not UsesDefault(Project),
                   not lists:any(fun(Name) -> lists:member(Name, Organizations) end, rebar3_repositories(File)),
                   Config <- build_files(Project), Package <- rebar3_packages(Config)],
    [format("~ts is a package of ~ts, but ~ts lists no organization. To use it, run: ~ts setup ~ts",
            [Package, Organization, File, saved_command(default_directory()), Organization])
     || Unlisted /= [], Organization <- Organizations, Contains <- [package_test(Organization, Profile)],
        {File, Package} <- lists:usort(Unlisted), Contains(Package)].

package_test(Organization, #{packages := Named}) when is_map_key(Organization, Named) ->
    fun(Package) -> lists:member(Package, maps:get(Organization, Named)) end;
package_test(Organization, #{key := Key}) ->
    Names = package_names(Organization, Key),
    fun(Package) -> lists_package(Names, Package) end.

lists_package(Names, Package) ->
    binary:match(Names, <<10, (byte_size(Package)), Package/binary>>) /= nomatch.
