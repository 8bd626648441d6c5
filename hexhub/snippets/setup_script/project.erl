%%% The projects in the current directory

%% An umbrella's child is a project too, because a build in its directory reads only its own files.
projects() ->
    Root = os:getenv("REBAR_CONFIG", "rebar.config"),
    %% Many Erlang libraries have a mix.exs, which a machine without Elixir can neither use nor check.
    IsErlangOnly = filelib:is_regular(Root) andalso os:find_executable("elixir") == false,
    Mix = [File || not IsErlangOnly, filelib:is_regular("mix.exs"), File <- ["mix.exs" | mix_children()]],
    Children = [File || filelib:is_regular(Root) orelse Mix == [],
                        File <- rebar3_children(Root), rebar3_packages(File) /= []],
    [mix_project(File) || File <- Mix] ++
        [#{tool => rebar3, file => File, selector => File ++ ".script"}
         || filelib:is_regular(Root) orelse Children /= [], File <- [Root | Children]].

%% The usual selectors, for a command that must not load the project.
default_projects() ->
    [#{selector => File} || File <- ["config/config.exs", "rebar.config.script"], filelib:is_regular(File)].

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
    Output = [capture([Elixir, "-e", embedded("config_path.exs"), "--", filename:dirname(File)], [])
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
    lists:any(fun(Name) -> matches(code(File), ["\\Q.hexhub/", Name, "/select.\\E"]) end, hub_names()).

has_old_selector(#{selector := File}) ->
    exposes_sign_in(File) orelse not has_marker(File).

%% The selector sets it, so that the `hexhub` alias knows that it ran.
has_marker(File) ->
    matches(code(File), ":hub_selected\\b").

%% With HUB_PROFILE=off, the selector of 0.6.0 lets `api_url` apply to the user's hex.pm sign-in.
exposes_sign_in(File) ->
    matches(code(File), "\"HUB_PROFILE\"\\) == \"off\" ->\\s+:ok").

pins_api_url(File) ->
    lists:any(fun(Url) -> matches(code(File), ["api_url:\\s*\"\\Q", Url, "/api\\E"]) end, hub_urls()).

%% A Docker build may have copied only mix.exs so far.
project_url() ->
    hd([Url || {File, Path} <- [{"config/config.exs", "/repo"}, {"mix.exs", "/api"}], filelib:is_regular(File),
               Url <- hub_urls(), matches(code(File), ["\\Q\"", Url, Path, "\"\\E"])] ++ [?PUBLIC_URL]).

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
