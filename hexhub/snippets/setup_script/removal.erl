%%% The lines that a project must lose to stop selecting a hub
%%%
%%% They are only listed: they are committed, and a teammate may still need them.

describe_removal(Projects) ->
    describe_removal(Projects, []).

describe_removal(Projects, MorePatterns) ->
    Files = lists:uniq([File || #{selector := Selector} = Project <- Projects,
                                File <- [Selector, maps:get(file, Project, "mix.exs")]]),
    %% The children of an umbrella fail without the file that they name.
    MayDelete = fun(File) -> lists:member(File, ["config/config.exs", "rebar.config.script"]) andalso mix_children() == [] end,
    [describe_added_lines(File, MayDelete(File), MorePatterns) || File <- Files] ++
        ["\n  The umbrella's other mix.exs files have these options too. To list them, run this command in its root."
         || lists:any(fun(File) -> filename:pathtype(File) == absolute end, Files)].

describe_added_lines(File, MayDelete, MorePatterns) ->
    Source = read(File),
    Pattern = ["(?:^[ \\t]*)?(?:", lists:join("|", added_patterns(filename:basename(File)) ++ MorePatterns), ")"],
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

%% The widest match comes first, so that no empty option remains.
added_patterns("mix.exs") ->
    Url = "api_url:\\s*\"[^\"]*/api\"",
    Guard = "hexhub: fn _ ->(?s:.*?)run the setup\\.\"\\s*\\)\\s+end,?",
    %% Projects may still have the steps and the comment of 0.7.0 to 0.11.0.
    Step = "(?:\"hexhub\"|fn _ ->\\s+Process.get\\(:hub_selected\\)\\s+\\|\\|\\s+Mix.Task.run\\(\"loadconfig\"\\)\\s+end),",
    Alias = ["(?:", lists:join("|", [["\"", Task, "\":\\s*\\[\\s*(?:", Step, "|\"loadconfig\",)\\s*\"", Task, "\"\\s*\\]"]
                                     || Task <- guarded_tasks()]), "),?"],
    Comment = ["# (?:", purpose(hex), "|", purpose(aliases), "|Makes editors fetch from the hub)\\."],
    [Comment, ["hex:\\s*\\[\\s*", Url, "\\s*\\],?"],
     ["aliases:\\s*\\[(?:\\s*", Comment, ")?(?:\\s*", Guard, ")?(?:\\s*", Alias, ")+\\s*\\],?"], [Url, ",?"], Guard, Alias, Step];
added_patterns(_) ->
    ["(?:# Select the HexHub profile.*\\s+)?hub_profile =(?s:.*?)\"Set up this machine[^\"]*\"\\s*\\)\\s+end"
     "(?:\\s+Process.put\\(:hub_selected, true\\))?",
     "%% Select the HexHub profile(?s:.*?)^CONFIG\\."].

%% A project that cannot be loaded must not fail the undo.
describe_undo() ->
    try
        [_ | _] = Selecting = [Project || Project <- projects(), has_selector(Project)],
        format("This project still selects the hub, so its builds will stop. If your team no longer uses the hub, remove:~n~ts~n~n"
               "Also remove any other dependencies and options that name its organizations. Then run~n"
               "mix deps.unlock --unused, or rebar3 unlock with their names. For another project, run the~n"
               "undo commands of " ?PUBLIC_URL "/setup there.",
               [describe_removal(Selecting, [["# ", purpose(package), "\\.(?:\\s+organization: \"\\w+\",?)?"],
                                             "^\\{hex, \\[\\{repos, \\[(?:#\\{name => <<\"hexpm:\\w+\">>\\}(?:, )?)+\\]\\}\\]\\}\\."])])
    catch
        _:_ -> "In each project that should no longer use the hub, remove the lines listed at " ?PUBLIC_URL
               "/help/manual/reference/clients#selector-lines"
    end.
