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
    [#{selector => File} || File <- ["mix.exs", "config/config.exs", "rebar.config.script"], filelib:is_regular(File)].

mix_children() ->
    Dir = hd(literal_option("mix.exs", "apps_path") ++ ["apps"]),
    filelib:wildcard(Dir ++ "/*/mix.exs").

rebar3_children(Root) ->
    Patterns = proplists:get_value(project_app_dirs, terms_or_empty(Root), ["apps/*", "lib/*"]),
    [File || Pattern <- Patterns -- ["."], File <- filelib:wildcard(Pattern ++ "/rebar.config")].

%% The configuration files that a build of this project reads.
build_files(#{tool := Tool, file := File}) ->
    case {Tool, same_file(filename:dirname(File), ".")} of
        {mix, true} -> [File | mix_children()];
        {rebar3, true} -> [File | rebar3_children(File)];
        {_, false} -> [File]
    end.

%% `selector` is the file that selects a hub, or should. `former` has the files with former lines,
%% except a configuration that belongs to another directory.
mix_project(File) ->
    Configs = [beside(File, Path) || Path <- fixed_config_path(File)],
    IsOwn = fun(Config) -> lists:prefix(filename:split(beside(File, "mix.exs")) -- ["mix.exs"], filename:split(Config)) end,
    #{tool => mix, file => File, configs => Configs,
      selector => hd([Each || Each <- [File | Configs], selects_any_hub(Each)] ++ [File]),
      former => [File || pins_api_url(File) orelse matches(code(File), ":hub_selected\\b")] ++
                    [Config || Config <- Configs, filename:pathtype(Config) == relative, IsOwn(Config), has_former_selector(Config)]}.

%% A selector in the configuration counts only if every environment reads that file. Other tools have
%% a config_path option too, so only a generated umbrella child's is taken literally.
fixed_config_path(File) ->
    Generated = "\\bdef project do\\s*\\[(?:[^][]|\\[[^][]*\\])*\\bconfig_path: \"../../config/config.exs\","
                "(?:[^][]|(\\[(?:[^][]|(?1))*\\]))*\\]\\s*end\\b",
    MaySetPath = "\\bconfig_path\\b|\\bCode\\.(eval|require|compile|load)_(?!file\\(profile\\))",
    case {matches(code(File), Generated), matches(code(File), MaySetPath)} of
        {true, _} -> ["../../config/config.exs"];
        {_, false} -> ["config/config.exs"];
        %% Only a project with the former lines is loaded for this.
        {_, true} -> [Path || matches(code(File), "\\bapi_url:\\s*\""), {Path, true} <- [computed_config_path(File)]]
    end.

%% `mix new` gives this file to an umbrella's new child, which has no block yet.
shared_config(#{file := File}) ->
    [Config || matches(code(File), "\\bapps_path:"), Config <- [beside(File, "config/config.exs")], filelib:is_regular(Config)].

literal_option(File, Name) ->
    case re:run(code(File), ["\\b", Name, ":\\s*\"([^\"#]+)\"\\s*[],#]"], [global, {capture, [1], binary}]) of
        {match, Values} -> [from_native(Value) || [Value] <- Values];
        nomatch -> []
    end.

%% This loads mix.exs, but neither its configuration nor Hex.
computed_config_path(File) ->
    Output = [capture([Elixir, "-e", embedded("config_path.exs"), "--", filename:dirname(File)], [{"HUB_PROFILE", "off"}])
              || [_ | _] = Elixir <- [os:find_executable("elixir")]],
    case re:run(Output, "fixed=(\\w+) config_path=([\\w+/=]+)\\s*$", [{capture, [1, 2], binary}]) of
        {match, [Fixed, Path]} -> {from_native(base64:decode(Path)), Fixed == <<"true">>};
        nomatch -> fail("Cannot determine the config_path of ~ts. Check that mix can load this project.", [File])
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
    names_hub(code(File)).

names_hub(Source) ->
    lists:any(fun(Name) -> matches(Source, ["\\Q.hexhub/", Name, "/select.\\E"]) end, hub_names()).

selects_any_hub(File) ->
    filelib:is_regular(File) andalso matches(code(File), "\\.hexhub/.+/select\\.").

has_block(#{file := File}) ->
    names_hub(code(File)).

has_former_selector(File) ->
    selects_any_hub(File) andalso matches(code(File), "\\bhub_profile =").

%% Whether the setup has no selector to add or convert.
is_current(#{tool := mix, selector := Selector, former := Former} = Project) ->
    has_selector(Project) andalso filename:basename(Selector) == "mix.exs" andalso Former == [];
is_current(Project) ->
    has_selector(Project).

pins_api_url(File) ->
    lists:any(fun(Url) -> matches(code(File), ["api_url:\\s*\"\\Q", Url, "/api\\E"]) end, hub_urls()).

%% The URL that the block or the former lines name. A Docker build may have copied only mix.exs so far.
project_url() ->
    Forms = [{"mix.exs", "hub = ", ""}, {"config/config.exs", "", "/repo"}, {"mix.exs", "", "/api"}],
    hd([Url || {File, Prefix, Path} <- Forms, filelib:is_regular(File),
               Url <- hub_urls(), matches(code(File), ["\\Q", Prefix, "\"", Url, Path, "\"\\E"])] ++ [?PUBLIC_URL]).

selects_other_hub(Projects) ->
    lists:any(fun(#{selector := File} = Project) -> selects_any_hub(File) andalso not has_selector(Project) end, Projects).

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
