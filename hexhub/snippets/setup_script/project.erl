%%% The projects in the current directory

%% An umbrella's child is a project too, because a build in its directory reads only its own files.
projects() ->
    Mix = [File || filelib:is_regular("mix.exs"), File <- ["mix.exs" | mix_children()]],
    Root = os:getenv("REBAR_CONFIG", "rebar.config"),
    Children = [File || filelib:is_regular(Root) orelse Mix == [],
                        File <- rebar3_children(Root), rebar3_packages(File) /= []],
    [mix_project(File) || File <- Mix] ++
        [#{tool => rebar3, file => File, selector => File ++ ".script"}
         || filelib:is_regular(Root) orelse Children /= [], File <- [Root | Children]].

mix_children() ->
    Dir = hd(literal_option("mix.exs", "apps_path") ++ ["apps"]),
    filelib:wildcard(Dir ++ "/*/mix.exs").

rebar3_children(Root) ->
    Patterns = proplists:get_value(project_app_dirs, terms(Root), ["apps/*", "lib/*"]),
    [File || Pattern <- Patterns -- ["."], File <- filelib:wildcard(Pattern ++ "/rebar.config")].

%% The configuration files that a build of this project reads.
build_files(#{tool := Tool, file := File}) ->
    case {Tool, same_file(filename:dirname(File), ".")} of
        {mix, true} -> [File | mix_children()];
        {rebar3, true} -> [File | rebar3_children(File)];
        {_, false} -> [File]
    end.

%% Other tools have a config_path option too, so only a generated umbrella child's is taken literally.
mix_project(File) ->
    Generated = "\\bdef project do\\s*\\[(?:[^][]|\\[[^][]*\\])*\\bconfig_path: \"../../config/config.exs\","
                "(?:[^][]|(\\[(?:[^][]|(?1))*\\]))*\\]\\s*end\\b",
    MaySetPath = "\\bconfig_path\\b|\\bCode\\.(eval|require|compile|load)_",
    {Path, IsFixed} =
        case {matches(code(File), Generated), matches(code(File), MaySetPath)} of
            {true, _} -> {"../../config/config.exs", true};
            {_, false} -> {"config/config.exs", true};
            {_, true} -> computed_config_path(File)
        end,
    #{tool => mix, file => File, selector => beside(File, Path), is_fixed => IsFixed}.

literal_option(File, Name) ->
    case re:run(code(File), ["\\b", Name, ":\\s*\"([^\"#]+)\"\\s*[],#]"], [global, {capture, [1], binary}]) of
        {match, Values} -> [from_native(Value) || [Value] <- Values];
        nomatch -> []
    end.

%% This loads mix.exs, but neither its configuration nor Hex.
computed_config_path(File) ->
    Options = [{args, ["-e", iolist_to_binary(embedded("config_path.exs"))]}, {cd, filename:dirname(File)},
               {env, [{"HUB_KEY", false}, {"ESCRIPT_NAME", false}]}, exit_status, stderr_to_stdout],
    Output = [port_output(open_port({spawn_executable, Elixir}, Options))
              || [_ | _] = Elixir <- [os:find_executable("elixir")]],
    case re:run(Output, "fixed=(\\w+) config_path=([\\w+/=]+)\\s*$", [{capture, [1, 2], binary}]) of
        {match, [Fixed, Path]} -> {from_native(base64:decode(Path)), Fixed == <<"true">>};
        nomatch -> fail("Cannot determine the config_path of ~ts. Check that mix can load this project.", [File])
    end.

%% Mix has no list of environments, so their files cannot all be found.
variable_path_problems(Projects) ->
    [format("The config_path of ~ts may depend on the environment, and a file without the selector would use hex.pm. "
            "Make its project function return a literal path first, such as [config_path: \"config/config.exs\"] ++ (...). "
            "Call import_config in that file for any others, and run the setup again.", [File])
     || #{file := File, is_fixed := false} <- Projects].

port_output(Port) ->
    receive
        {Port, {data, Data}} -> [Data | port_output(Port)];
        {Port, {exit_status, _}} -> []
    end.

%% Resolves a path in a project's file, so that the children of an umbrella name a shared file alike.
beside(File, Path) ->
    Parts = lists:foldl(fun
        (".", Parents) -> Parents;
        ("..", [_ | [_ | _] = Parents]) -> Parents;
        (Part, Parents) -> [Part | Parents]
    end, [], filename:split(filename:absname(path(filename:dirname(File), Path)))),
    Absolute = filename:join(lists:reverse(Parts)),
    case string:prefix(Absolute, filename:absname("") ++ "/") of
        nomatch -> Absolute;
        Relative -> Relative
    end.

has_selector(#{selector := File}) ->
    matches(code(File), "\\Q.hexhub/" ?NAME "/select.\\E").

selects_other_hub(Projects) ->
    lists:any(fun(#{selector := File} = Project) ->
        matches(code(File), "\\.hexhub/.+/select\\.") andalso not has_selector(Project)
    end, Projects).

%% A file's content without its comment lines.
code(File) ->
    re:replace(read(File), "(?m)^[ \\t]*[#%](?!\\{).*", "", [global]).

rebar3_repositories(File) ->
    [lists:last(string:split(Name, "hexpm:"))
     || {hex, Hex} <- terms(File), Term <- Hex, element(1, Term) == repos,
        #{name := Name} <- element(tuple_size(Term), Term), Name /= <<"hexpm">>].

%% The Hex packages among the dependencies and plugins of every profile, and in the lock file.
rebar3_packages(File) ->
    Terms = terms(File),
    InProfiles = [Term || {profiles, Profiles} <- Terms, {_, Config} <- Profiles, Term <- Config],
    Declared = [package_name(Dependency)
                || {Kind, List} <- Terms ++ InProfiles, lists:member(Kind, [deps, plugins, project_plugins]),
                   Dependency <- List, not has_own_source(Dependency)],
    Locked = [Name || {_Format, Locks} <- terms_or_empty(beside(File, "rebar.lock")), {_, {pkg, Name, _}, _} <- Locks],
    lists:usort(Declared ++ Locked).

has_own_source(Dependency) ->
    is_tuple(Dependency) andalso [Source || Source <- tuple_to_list(Dependency), element(1, Source) /= pkg] /= [].

package_name(Dependency) when is_tuple(Dependency) ->
    package_name(hd([Name || {pkg, Name} <- tuple_to_list(Dependency)] ++ [element(1, Dependency)]));
package_name(Name) ->
    utf8(format("~ts", [Name])).

%%% The checks of the status command

project_problems(Projects, Dir, Profile) ->
    MachineWide = is_machine_wide(Dir),
    {Selecting, Others} = lists:partition(fun(Project) -> has_selector(Project) end, Projects),
    Selectors = lists:usort([File || #{selector := File} <- Selecting]),
    print("Selected by:   ~ts", [if MachineWide -> "the environment, for every project";
                                    Selectors /= [] -> lists:join(", ", Selectors);
                                    true -> "nothing in this directory" end]),
    lists:usort([format("This project has private dependencies, but ~ts does not select the profile. "
                        "~p would use hex.pm. Run: ~ts", [File, Tool, saved_command(Dir)])
                 || not MachineWide, #{tool := Tool, selector := File} = Project <- Others,
                    has_private_dependencies(Project, Profile)]) ++
        variable_path_problems([Project || not MachineWide, Project <- Projects,
                                           has_selector(Project) orelse has_private_dependencies(Project, Profile)]) ++
        [Problem || MachineWide orelse Selectors /= [], Problem <- mirror_problems()] ++
        [format("~ts replaces the profile's repositories. Remove the word replace from its repos term.", [File])
         || #{tool := rebar3, file := File} <- Selecting ++ [Other || MachineWide, Other <- Others],
            {hex, Hex} <- terms(File), {repos, replace, _} <- Hex] ++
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
    fun(Package) -> binary:match(Names, <<10, (byte_size(Package)), Package/binary>>) /= nomatch end.
