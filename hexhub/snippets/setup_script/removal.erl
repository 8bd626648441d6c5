%%% The lines that a project must lose to stop selecting a hub
%%%
%%% They are only listed: they are committed, and a teammate may still need them.

describe_removal(Projects) ->
    describe_removal(Projects, []).

describe_removal(Projects, MorePatterns) ->
    Files = lists:uniq([File || Project <- Projects, File <- files_of(Project)]),
    %% The children of an umbrella fail without the file that they name.
    MayDelete = fun(File) -> lists:member(File, ["config/config.exs", "rebar.config.script"]) andalso mix_children() == [] end,
    [describe_added_lines(File, MayDelete(File), selector_patterns() ++ former_patterns(File) ++ MorePatterns) || File <- Files] ++
        ["\n  The umbrella's other mix.exs files have such lines too. To list them, run this command in its root."
         || lists:any(fun(File) -> filename:pathtype(File) == absolute end, Files)].

describe_added_lines(File, MayDelete, Patterns) ->
    Source = read(File),
    Pattern = ["(?:^[ \\t]*)?(?:", lists:join("|", Patterns), ")"],
    LineAt = fun(Offset) -> 1 + length(binary:matches(binary:part(Source, 0, Offset), <<"\n">>)) end,
    Lines = binary:split(Source, <<"\n">>, [global]),
    IsEmptied = matches(re:replace(Source, Pattern, "", [multiline]), "\\A\\s*(import Config\\s*)?\\z"),
    case re:run(Source, Pattern, [global, multiline, {capture, first}]) of
        nomatch -> [];
        {match, _} when IsEmptied, MayDelete -> format("~n  ~ts: the whole file", [File]);
        {match, Found} ->
            [describe_line(File, LineAt(Start) + Number - 1, Line, Lines)
             || [{Start, Size}] <- Found,
                {Number, Line} <- lists:enumerate(binary:split(binary:part(Source, Start, Size), <<"\n">>, [global]))]
    end.

describe_line(File, Number, Text, Lines) ->
    case matches(lists:nth(Number, Lines), ["^\\s*\\Q", re:replace(Text, "\\s+$", ""), "\\E\\s*$"]) of
        true -> format("~n  ~ts:~b: ~ts", [File, Number, string:trim(Text, trailing)]);
        false -> format("~n  ~ts, only this part of line ~b: ~ts", [File, Number, string:trim(Text)])
    end.

selector_patterns() ->
    ["(?:# Select the HexHub profile, except|with \\{path, nil\\} <-)(?s:.*?)\"Set up this machine[^\"]*\"\\s*\\)\\s+end\\s+end\\b",
     "%% Select the HexHub profile(?s:.*?)^CONFIG\\."].

%% A project that cannot be loaded must not fail the undo.
describe_undo() ->
    try
        [_ | _] = Selecting = [Project || Project <- projects(), has_selector(Project)],
        format("This project still selects the hub, so its builds will stop. If your team no longer uses the hub, remove:~n~ts~n~n"
               "Also remove any other dependencies and options that name its organizations. Then run~n"
               "mix deps.unlock --unused, or rebar3 unlock with their names. For another project, run the~n"
               "undo commands of " ?PUBLIC_URL "/setup there.",
               [describe_removal(Selecting, ["# Prevents a public release\\.(?:\\s+organization: \"\\w+\",?)?",
                                             "^\\{hex, \\[\\{repos, \\[(?:#\\{name => <<\"hexpm:\\w+\">>\\}(?:, )?)+\\]\\}\\]\\}\\."])])
    catch
        _:_ -> "In each project that should no longer use the hub, remove the lines listed at " ?PUBLIC_URL
               "/help/manual/reference/clients#selector-lines"
    end.
