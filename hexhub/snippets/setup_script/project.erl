%%% The projects in the current directory

%% An umbrella's child is a project too, because a build in its directory reads only its own files.
projects() ->
    Mix = [File || filelib:is_regular("mix.exs"), File <- ["mix.exs" | mix_children()]],
    Root = os:getenv("REBAR_CONFIG", "rebar.config"),
    Children = [File || filelib:is_regular(Root) orelse Mix == [],
                        File <- rebar3_children(Root), rebar3_packages(File) /= []],
    [#{tool => mix, file => File, selector => Config} || File <- Mix, Config <- mix_configs(File)] ++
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

%% Other tools have a config_path option too, so only an umbrella child's usual one is taken literally.
mix_configs(File) ->
    Paths =
        case {literal_option(File, "config_path"), matches(code(File), "config_path|\\bCode\\.\\w+_file\\b")} of
            {["../../config/config.exs"] = Shared, _} -> Shared;
            {_, false} -> ["config/config.exs"];
            {_, true} -> computed_config_paths(File)
        end,
    lists:uniq([beside(File, Path) || Path <- Paths]).

%% Only the current environment must load, because another can require its own variables.
computed_config_paths(File) ->
    Current = os:getenv("MIX_ENV", "dev"),
    Own = computed_config_path(File, Current),
    Own /= [] orelse fail("Cannot determine the config_path of ~ts. Check that mix can load this project.", [File]),
    Own ++ [Path || matches(code(File), "\\bconfig_path\\b"), matches(code(File), "Mix\\.env|MIX_ENV"),
                    Environment <- environments(File, hd(Own)) -- [Current],
                    Path <- computed_config_path(File, Environment), filelib:is_regular(beside(File, Path))].

%% Mix has no list of environments. A custom one appears in a condition, or has its own file.
environments(File, ConfigPath) ->
    Conditions =
        case re:run(code(File), "(?|(?:\\(|== ):(\\w+)|:(\\w+) ->)", [global, {capture, [1], list}]) of
            {match, Atoms} -> lists:append(Atoms);
            nomatch -> []
        end,
    Siblings = filelib:wildcard("*.exs", filename:dirname(beside(File, ConfigPath))),
    Names = lists:uniq(["dev", "test", "prod"] ++ Conditions ++ [filename:rootname(Name) || Name <- Siblings]),
    %% A release evaluates its runtime configuration without mix, so a selector would fail there.
    [Name || Name <- Names -- ["config", "mix"], not matches(utf8(Name), "runtime|releases|\\.")].

literal_option(File, Name) ->
    case re:run(code(File), ["\\b", Name, ":\\s*\"([^\"#]+)\"\\s*[],#]"], [global, {capture, [1], binary}]) of
        {match, Values} -> [from_native(Value) || [Value] <- Values];
        nomatch -> []
    end.

%% This loads mix.exs, but neither its configuration nor Hex.
computed_config_path(File, Environment) ->
    Code = "Mix.start(); Code.require_file(\"mix.exs\"); "
           "IO.puts(\"config_path=\" <> Base.encode64(Mix.Project.config()[:config_path]))",
    Options = [{args, ["-e", Code]}, {cd, filename:dirname(File)}, exit_status, stderr_to_stdout,
               {env, [{"MIX_ENV", Environment}, {"HUB_KEY", false}, {"ESCRIPT_NAME", false}]}],
    Output = [port_output(open_port({spawn_executable, Elixir}, Options))
              || [_ | _] = Elixir <- [os:find_executable("elixir")]],
    case re:run(Output, "config_path=([\\w+/=]+)\\s*$", [{capture, [1], binary}]) of
        {match, [Path]} -> [from_native(base64:decode(Path))];
        nomatch -> []
    end.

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
unlisted_organization_problems(Projects, #{key := Key, organizations := Organizations} = Profile) ->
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
     || Unlisted /= [], Organization <- Organizations, Names <- [package_names(Organization, Key)],
        {File, Package} <- lists:usort(Unlisted),
        binary:match(Names, <<10, (byte_size(Package)), Package/binary>>) /= nomatch].
