%%% The projects below the current directory, as in a monorepo

%% Dependencies, build output, and projects that are only data for a test or a generator.
-define(SKIPPED, "(?:^|/)(?:[._][^/]*|deps|node_modules|priv|tmp|templates|tests?|testdata|[^/]*fixtures?)/").

%% Returns the directories to set up. Nested ones need consent, because some are public examples.
choose_directories(Dir, Options) ->
    Own = ["." || projects() /= []],
    %% A job cannot commit. Outside a repository, the projects may be unrelated.
    IsAsked = not is_ci() andalso (not is_map_key("--yes", Options) orelse is_in_repository()),
    case [Folder || IsAsked, {Folder, Projects} <- nested_projects(Dir), not lists:all(fun(Project) -> is_current(Project) end, Projects)] of
        [] ->
            Own;
        Nested ->
            Listed = [{integer_to_list(Number), Folder} || {Number, Folder} <- lists:enumerate(Own ++ Nested)],
            print("~nProjects to set up:~n~n~ts", [lists:join("\n", [format("  ~3s  ~ts", [Number, Folder]) || {Number, Folder} <- Listed])]),
            case is_map_key("--yes", Options) of
                true -> Own ++ Nested;
                false -> ask_for_directories(Listed, Own)
            end
    end.

ask_for_directories(Listed, Own) ->
    Reply = ask("Set up all of these projects? To omit some, enter their numbers instead. [y/N]"),
    Omitted = string:lexemes(Reply, ", "),
    case {is_yes(Reply), matches(utf8(Reply), "(?i)^(no?)?$"), [Word || Word <- Omitted, not lists:keymember(Word, 1, Listed)]} of
        {true, _, _} -> [Folder || {_, Folder} <- Listed];
        {_, true, _} -> Own;
        {_, _, []} -> [Folder || {Number, Folder} <- Listed, not lists:member(Number, Omitted)];
        {_, _, [Word | _]} -> print("~ts is not a number in the list.", [Word]), ask_for_directories(Listed, Own)
    end.

describe_nested_projects(Dir) ->
    Nested = [Folder || {Folder, Projects} <- nested_projects(Dir), not lists:all(fun(Project) -> has_selector(Project) end, Projects)],
    Nested == [] orelse
        print("These nested projects have no selector, so builds use hex.pm in their directories: ~ts~n"
              "To change that, run the setup here, or in each.", [lists:join(", ", Nested)]).

%% Returns each directory with its projects. An umbrella covers its children.
nested_projects(Dir) ->
    Files = lists:usort([File || not same_file(".", home()), not is_machine_wide(Dir), File <- project_files(),
                                 lists:member(filename:basename(File), ["mix.exs", "rebar.config"]),
                                 not matches(native(File), ?SKIPPED), filelib:is_regular(File)]),
    Children = [below(Folder, File) || Folder <- ["." | directories(Files)], File <- in_directory(Folder, fun() -> children() end)],
    [{Folder, Projects} || Folder <- directories(Files -- Children), Projects <- [loadable_projects(Folder)],
                           not selects_other_hub(Projects)].

directories(Files) ->
    lists:usort([filename:dirname(File) || File <- Files]) -- ["."].

children() ->
    IsMix = filelib:is_regular("mix.exs"),
    [File || IsMix, File <- mix_children()] ++
        [File || filelib:is_regular("rebar.config") orelse not IsMix, File <- rebar3_children("rebar.config")].

%% A broken project must not fail the command before the user can omit it.
loadable_projects(Folder) ->
    try
        in_directory(Folder, fun() -> [Project#{selector := filename:absname(File)} || #{selector := File} = Project <- projects()] end)
    catch
        throw:{failed, _} -> [#{selector => path(Folder, "mix.exs")}]
    end.

%% Git omits ignored directories, submodules and other repositories.
project_files() ->
    case is_in_repository() of
        true ->
            Output = git(["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", "*mix.exs", "*rebar.config"]),
            [File || Bytes <- binary:split(Output, <<0>>, [global, trim_all]), [_ | _] = File <- [from_native(Bytes)]];
        false ->
            [File || Levels <- ["*/", "*/*/"], File <- filelib:wildcard(Levels ++ "{mix.exs,rebar.config}"),
                     not filelib:is_file(path(hd(filename:split(File)), ".git")),
                     not filelib:is_file(path(filename:dirname(File), ".git"))]
    end.

is_in_repository() ->
    matches(git(["rev-parse", "--is-inside-work-tree"]), "(?m)^true$").

git(Arguments) ->
    iolist_to_binary([capture([Git | Arguments], []) || [_ | _] = Git <- [os:find_executable("git")]]).

%% Programs start there too, so a version manager selects that project's versions.
in_directory(".", Function) ->
    Function();
in_directory(Folder, Function) ->
    Previous = check(file:get_cwd(), "."),
    check(file:set_cwd(Folder), Folder),
    try
        Function()
    catch
        throw:{failed, Message} -> fail("~ts", [about(Folder, Message)])
    after
        file:set_cwd(Previous)
    end.

%% Calls a function with each directory's projects. Returns each element of its results with the directory.
in_each(Folders, Function) ->
    [{Folder, Element} || Folder <- Folders, Element <- in_directory(Folder, fun() -> Function(projects()) end)].

below(".", File) -> File;
below(Folder, File) -> path(Folder, File).

about(".", Message) -> Message;
about(Folder, Message) -> ["In ", Folder, ": ", Message].
