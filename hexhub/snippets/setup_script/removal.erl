%%% The lines that a project must lose to stop selecting a hub
%%%
%%% They are only listed: they are committed, and a teammate may still need them.

describe_removal(Projects) ->
    Files = lists:uniq([File || #{selector := Selector} = Project <- Projects,
                                File <- [Selector, maps:get(file, Project, "mix.exs")]]),
    %% The children of an umbrella fail without the file that they name.
    MayDelete = fun(File) -> lists:member(File, ["config/config.exs", "rebar.config.script"]) andalso mix_children() == [] end,
    [describe_added_lines(File, MayDelete(File)) || File <- Files].

describe_added_lines(File, MayDelete) ->
    Source = read(File),
    Pattern = ["(?:^[ \\t]*)?(?:", lists:join("|", added_patterns(filename:basename(File))), ")"],
    LineAt = fun(Offset) -> 1 + length(binary:matches(binary:part(Source, 0, Offset), <<"\n">>)) end,
    IsEmptied = matches(re:replace(Source, Pattern, "", [multiline]), "\\A\\s*(import Config\\s*)?\\z"),
    case re:run(Source, Pattern, [global, multiline, {capture, first}]) of
        nomatch -> [];
        {match, _} when IsEmptied, MayDelete -> format("~n  ~ts: the whole file", [File]);
        {match, Found} ->
            [format("~n  ~ts:~b: ~ts", [File, LineAt(Start) + Number - 1, string:trim(Line, trailing)])
             || [{Start, Size}] <- Found,
                {Number, Line} <- lists:enumerate(binary:split(binary:part(Source, Start, Size), <<"\n">>, [global]))]
    end.

%% The widest match comes first, so that no empty option remains.
added_patterns("mix.exs") ->
    Url = "api_url:\\s*\"[^\"]*/api\"",
    Step = "fn _ ->\\s+Process.get\\(:hub_selected\\)\\s+\\|\\|\\s+Mix.Task.run\\(\"loadconfig\"\\)\\s+end,",
    Alias = ["\"deps.get\":\\s*\\[\\s*(?:", Step, "|\"loadconfig\",)\\s*\"deps.get\"\\s*\\]"],
    [["# ", purpose(Section), "\\."] || Section <- [hex, aliases]] ++
        [["hex:\\s*\\[\\s*", Url, "\\s*\\],?"], ["aliases:\\s*\\[\\s*", Alias, "\\s*\\],?"], [Url, ",?"], [Alias, ",?"], Step];
added_patterns(_) ->
    ["(?:# Select the HexHub profile.*\\s+)?hub_profile =(?s:.*?)\"Set up this machine[^\"]*\"\\s*\\)\\s+end"
     "(?:\\s+Process.put\\(:hub_selected, true\\))?",
     "%% Select the HexHub profile(?s:.*?)^CONFIG\\."].

%% A project that cannot be loaded must not fail the undo.
describe_undo() ->
    try
        [_ | _] = Selecting = [Project || Project <- projects(), has_selector(Project)],
        format("This project still selects the hub, so its builds will stop. If your team no longer uses the hub, remove:~n~ts~n~n"
               "Also remove the dependencies and options that name its organizations.", [describe_removal(Selecting)])
    catch
        _:_ -> "In each project that should no longer use the hub, remove the lines listed at " ?PUBLIC_URL
               "/help/manual/reference/clients#selector-lines"
    end.
