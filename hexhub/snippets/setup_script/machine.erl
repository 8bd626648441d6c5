%%% Selection of the profile for a whole machine. select.script does the same for one build.

variables(Dir) ->
    [{"HEX_HOME", Dir}, {"REBAR_GLOBAL_CONFIG_DIR", Dir}, {"REBAR_CACHE_DIR", path(Dir, "cache")},
     {"HEX_API_URL", ?HUB "/api"}, {"HEX_CDN", ?HUB "/repo"}
     | [{"HEX_CACERTS_PATH", File} || File <- [path(Dir, "cacerts.pem")], filelib:is_regular(File)]].

%% `mix local.hex` reads it. As in select.script, the user's own value takes precedence.
builds_variable(#{has_installers := HasInstallers}) ->
    [{"HEX_BUILDS_URL", ?HUB} || HasInstallers, os:getenv("HEX_BUILDS_URL", "") == ""].

shell_environment(Dir, #{has_installers := HasInstallers}) ->
    native(["# Selects this profile for every project. HEX_API_KEY belongs to the previous HEX_API_URL.\n",
            [["[ \"${HEX_API_URL:-}\" = ", quote(Url), " ] || "] || Url <- api_urls()], "unset HEX_API_KEY\n"
            "unset " ?STRAY_VARIABLES "\n",
            [["export ", Name, "=", quote(Value), "\n"] || {Name, Value} <- variables(Dir)],
            [["[ -n \"${HEX_BUILDS_URL:-}\" ] || export HEX_BUILDS_URL=", quote(?HUB), "\n"] || HasInstallers],
            ["erl -noshell -noinput -eval 'D = os:getenv(\"HEX_HOME\"), file:script(D ++ \"/cacerts.script\", "
             "[{list_to_atom(\"Dir\"), D}]), halt()' >/dev/null 2>&1 || true\n" || filelib:is_regular(path(Dir, "cacerts.script"))],
            "command -v rebar3 >/dev/null || export PATH=\"$PATH:$HEX_HOME/bin\"\n"]).

stray_variables() ->
    [Name || Name <- string:lexemes(?STRAY_VARIABLES, " "), os:getenv(Name) /= false] ++
        ["HEX_API_KEY" || os:getenv("HEX_API_KEY") /= false, not lists:member(os:getenv("HEX_API_URL"), api_urls())].

api_urls() ->
    [Url ++ "/api" || Url <- hub_urls()].

is_machine_wide(Dir) ->
    lists:all(fun(Name) -> same_file(os:getenv(Name, ""), Dir) end, ["HEX_HOME", "REBAR_GLOBAL_CONFIG_DIR"]).

%% GITHUB_ENV passes the profile to a job's later steps, but cannot unset a variable.
require_clean_job_environment() ->
    [fail("~ts would override the profile in later steps. Remove it from the job's environment.", [Name])
     || os:getenv("GITHUB_ENV", "") /= "", Name <- stray_variables()].

select_for_machine(Dir, Profile, Options) ->
    Lines = native([[Name, "=", Value, "\n"] || {Name, Value} <- variables(Dir) ++ builds_variable(Profile)]),
    [check(file:write_file(File, Lines, [append]), File)
     || is_map_key("--machine", Options), [_ | _] = File <- [os:getenv("GITHUB_ENV", "")]],
    print("To use the profile in every project, run this in each shell:~n~n  . ~ts~n",
          [shell_path(path(Dir, "env.sh"))]).
