%%% The checks of a project's files, for the setup and the status command

describe_selection(Projects, Dir) ->
    Selecting = [Project || Project <- Projects, has_selector(Project)],
    print("Selected by:   ~ts", [case {is_machine_wide(Dir), lists:usort([File || #{selector := File} <- Selecting])} of
                                     {true, _} -> "the environment, for every project";
                                     {_, []} -> "nothing in this directory";
                                     {_, Files} -> lists:join(", ", Files)
                                 end]),
    Outdated = [File || #{tool := mix, file := File} = Project <- Selecting, not is_current(Project)],
    %% The aliases of 0.12.0 protect as much as the block.
    Unprotected = [File || File <- Outdated, not has_block(#{file => File}), not matches(code(File), "\\bhexhub:")],
    case {Outdated, Unprotected} of
        {[], _} -> ok;
        {_, []} -> print("This project has the former selector lines, which still work. To replace them, run: ~ts", [saved_command(Dir)]);
        _ -> warn("~ts lacks the current lines for editors and CI. To add them, run: ~ts", [hd(Unprotected), saved_command(Dir)])
    end,
    [warn("Git does not track ~ts, so a clone would lack the selector. Run: ~ts", [File, git_add([File])])
     || File <- untracked_selectors(Projects)].

%% `git commit -a` omits them. A clone without mix.exs builds nothing.
untracked_selectors(Projects) ->
    [File || File <- lists:usort([Selector || #{selector := Selector, file := Own} = Project <- Projects, Selector /= Own, has_selector(Project)]),
             matches(git(["ls-files", "-t", "--others", "--", File]), "(?m)^\\? ")].

git_add(Files) ->
    ["git add" | [[" ", case matches(utf8(File), "\\A[\\w./-]+\\z") of true -> File; false -> quote(File) end] || File <- Files]].

file_contents(Folders) ->
    lists:usort([{below(Folder, File), Content} || {Folder, {File, Content}} <- in_each(Folders, fun(Projects) ->
        [{Each, read(Each)} || Project <- Projects, Each <- files_of(Project)]
    end)]).

%% The files in which the setup may have added lines.
files_of(#{tool := mix, file := File, configs := Configs} = Project) ->
    lists:uniq([Each || Each <- Configs ++ shared_config(Project), filelib:is_regular(Each)] ++ [File]);
files_of(#{selector := Selector} = Project) ->
    [Selector, maps:get(file, Project, "mix.exs")].

describe_commit(Folders, Before) ->
    Untracked = [below(Folder, File) || {Folder, File} <- in_each(Folders, fun(Projects) -> untracked_selectors(Projects) end)],
    Files = lists:usort([File || {File, Content} <- Before, read(File) /= Content] ++ Untracked),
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
