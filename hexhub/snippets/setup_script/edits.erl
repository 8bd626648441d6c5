%%% The lines that select the profile in a project
%%%
%%% An edit has a `file`, the `lines` to display, and the file's new `content`, which is `manual` if no
%%% safe position was found. Its `kind` is `required`, `recommended` or `organization`.

offer_selectors([], Names, Dir, _, _) ->
    print("~nNext, run this in each project that does not select the hub yet:~n~n  ~ts~n",
          [lists:join(" ", [saved_command(Dir), "setup" | Names])]);
offer_selectors(Projects, Names, Dir, #{organizations := Organizations} = Profile, Options) ->
    [fail("The profile was saved, but this project was not changed. ~ts", [Problem])
     || Problem <- other_hub_problems(Projects) ++ variable_path_problems(Projects)],
    %% Any user can add you to an organization, so several are never listed by default.
    Listed =
        case {Names, Organizations} of
            {[], [_, _ | _]} -> unknown;
            {[], _} -> Organizations;
            _ -> Names
        end,
    Mix = mix_edits([Project || #{tool := mix} = Project <- Projects], Listed, Dir, Profile),
    All = Mix ++ [Edit || #{tool := rebar3} = Project <- Projects, Edit <- rebar3_edits(Project, Listed)],
    {Private, Planned} = lists:partition(fun(#{kind := Kind}) -> Kind == organization end, All),
    %% A job cannot commit upgraded lines, and may check that its checkout is unchanged.
    IsComplete = is_ci() andalso [Edit || #{kind := required} = Edit <- Mix] == [],
    Edits = Planned -- [Edit || IsComplete, Edit <- Mix],
    Edits == [] andalso print("This project selects the profile.", []),
    Remaining = offer_edits(Edits, "Add these lines to this project?", Options),
    IsDeclined = fun(#{content := Content}) -> Content /= manual end,
    %% The content of these edits includes the earlier ones.
    lists:any(IsDeclined, Remaining) orelse
        offer_edits([unless_public(Edit, Profile) || Edit <- Private],
                    "Always publish to this organization, and never publicly?", Options),
    Required = lists:uniq([File || #{kind := required, file := File} <- Remaining]),
    Required == [] orelse is_machine_wide(Dir) orelse
        fail("The profile was saved, but the setup is incomplete. Add the lines above to ~ts, and run it again.~n"
             "~tsFor a job that must not change the project, add --machine.",
             [lists:join(", ", Required),
              ["To accept every offered line, add --yes. " || lists:any(IsDeclined, Remaining)]]).

%% A library that is already public must not move because of --yes. Its name is not sent, because
%% the hub would request an unpublished one from its upstream.
unless_public(#{file := File, lines := Lines} = Edit, #{key := Key, sample_packages := [_ | _]}) ->
    Declared = re:run(code(File), "(?:\\b(?:app|name):|@app\\w*)\\s+[:\"](\\w+)", [global, {capture, [1], binary}]),
    case [Name || {match, Found} <- [Declared], Names <- try_payload("/repo/names", Key),
                  [Name] <- Found, lists_package(Names, Name)] of
        [] -> Edit;
        [Name | _] -> edit(organization, File, ["# ", Name, " is a public package. Add this only to a private fork.\n", Lines], manual)
    end;
unless_public(Edit, _) ->
    Edit.

%% Returns the edits that were not applied.
offer_edits(Edits, Question, Options) ->
    [print("~n~ts needs:~n~n~ts", [File, re:replace(string:trim(Lines), "(?m)^(?=.)", "  ", [global])])
     || #{file := File, lines := Lines} <- Edits],
    Automatic = [Edit || #{content := Content} = Edit <- Edits, Content /= manual],
    Applied = [Edit || Automatic /= [], confirm(Question, Options), Edit <- Automatic],
    Updated = lists:uniq([File || #{file := File} <- Applied]),
    Created = [File || File <- Updated, not filelib:is_regular(File)],
    [write(File, with_line_endings(read(File), Content)) || #{file := File, content := Content} <- Applied],
    [print("~ts ~ts.", [case lists:member(File, Created) of true -> "Created"; false -> "Updated" end, File]) || File <- Updated],
    [print("~ts still needs: ~ts", [File, re:replace(Lines, "\\A(?:[#%].*\\n)+", "")])
     || #{file := File, lines := Lines} <- Edits -- Applied, lists:member(File, Updated)],
    [print("~ts was not changed. Add its lines yourself.", [File])
     || File <- lists:uniq([File || #{file := File, kind := Kind} <- Edits, Kind /= organization]) -- Updated],
    [print("Without this option in ~ts, mix hex.publish publishes the package publicly.", [File])
     || #{file := File, kind := organization} <- Edits -- Applied],
    Edits -- Applied.

with_line_endings(Original, Content) ->
    case matches(Original, "\r\n") of
        true -> re:replace(Content, "\r?\n", "\r\n", [global]);
        false -> Content
    end.

edit(Kind, File, Lines, Content) ->
    #{kind => Kind, file => File, lines => iolist_to_binary(Lines), content => Content}.

%%% mix. mix_edits.exs checks and formats each edit.

mix_edits([], _, _, _) ->
    [];
mix_edits(Projects, Names, Dir, Profile) ->
    Selectors = [{Project, Edit} || Project <- lists:uniq(fun(#{selector := File}) -> File end, Projects),
                                    Edit <- mix_selector_edits(Project)],
    Options = [{Project, mix_options(Project, Names)} || Project <- Projects],
    Requests =
        [{selector, utf8(File), utf8(Config), [iolist_to_binary(Text) || Text <- Candidates]}
         || {#{file := File, selector := Config}, #{content := Candidates}} <- Selectors] ++
        [{options, utf8(File), [{Keys, utf8(Code), utf8(purpose(hd(Keys)))} || {_, Keys, Code} <- List]}
         || {#{file := File}, List} <- Options],
    {Contents, Sources} = lists:split(length(Selectors), plan_mix_edits(Requests, Dir, Profile)),
    Edits = [Edit#{content := Content} || {{_, Edit}, Content} <- lists:zip(Selectors, Contents)],
    %% Without a selector, `api_url` would apply to the user's hex.pm sign-in.
    Edits ++ [option_edit(File, Option, Source)
              || [Edit || #{kind := required, content := manual} = Edit <- Edits] == [],
                 {{#{file := File}, List}, Steps} <- lists:zip(Options, Sources),
                 {Option, Source} <- lists:zip(List, Steps), Source /= unneeded].

plan_mix_edits(Requests, Dir, Profile) ->
    Elixir = os:find_executable("elixir"),
    Elixir /= false orelse fail("The profile was saved, but elixir is not in PATH. Install it, and run the setup again.", []),
    with_files(Dir, [{"edits.exs", embedded("mix_edits.exs")}, {"input", term_to_binary(Requests)}], fun(Work) ->
        Output = capture([Elixir, path(Work, "edits.exs")], [{"HUB_PROFILE", "off"} | selection(Dir)]),
        case read(path(Work, "result")) of
            <<>> -> fail("The profile was saved, but Elixir cannot load this project:~ts", [excerpt(Output, Profile)]);
            Result -> binary_to_term(Result)
        end
    end).

%% Until it is planned, the content is a list of candidates.
mix_selector_edits(#{selector := File} = Project) ->
    Selector = embedded("selector.exs"),
    Current = case read(File) of <<>> -> "import Config"; Text -> trim_end(Text) end,
    case has_selector(Project) of
        %% A file that returns a keyword list must end with it.
        false -> [edit(required, File, Selector,
                       above_imports(Current, Selector) ++ [[Current, "\n\n", Selector], [Selector, "\n", Current, "\n"]])];
        true -> [upgrade_selector(File, Selector) || has_old_selector(Project)]
    end.

%% Phoenix's comment says that import_config must remain at the bottom. The selector goes above the
%% top-level statement that calls it, and above that statement's comment.
above_imports(Current, Selector) ->
    Source = iolist_to_binary(Current),
    Statement = "(?m)^(?:#.*\\n)*+(?:(?:if|unless|case|for) .*\\n(?:[ \\t].*\\n|\\r?\\n)*?[ \\t]|(?:if|unless|for) |(?=import_config))"
                "[^#\\n]*\\bimport_config\\b",
    [[Above, Selector, "\n", Below, "\n"]
     || {match, [{Start, _}]} <- [re:run(Source, Statement)], {Above, Below} <- [split_binary(Source, Start)],
        %% In a heredoc or an unindented block, the selector would not run.
        length(binary:matches(Above, <<"\"\"\"">>)) rem 2 == 0,
        length(re:split(Above, "(?m)^[^#\\s].*\\bdo\\s*$")) =< length(re:split(Above, "(?m)^end\\b"))].

%% Only the differing lines change, because a formatter may have wrapped or moved the others.
%% They also retain a former host name, which is the only one that a teammate's profile may have.
upgrade_selector(File, Selector) ->
    [Variable, Off, Tasks, Marker] =
        [string:trim(Line) || Line <- string:lexemes(Selector, "\n"), matches(Line, "no_api|System.argv|:hub_selected")],
    Raise = "true ->\\s+Mix.raise\\(\\s*\"Set up this machine",
    Since060 = {["\\n\\s*\\n(cond do\\s+)System.get_env\\(\"HUB_PROFILE\"\\) == \"off\" ->\\s+:ok((?s).*?)(?=", Raise, ")"],
                ["\n", Variable, "\n\n\\1", Off, "\\2", Tasks, "\n  "], [Variable, Off, Tasks]},
    Since070 = {[Raise, "[^\"]*\"\\s*\\)\\s+end\\b.*"], ["&\n\n", Marker], [Marker]},
    Changes = [Since060 || exposes_sign_in(File)] ++ [Since070 || not has_marker(File)],
    Source = re:replace(read(File), "\r\n", "\n", [global]),
    Upgraded = lists:foldl(fun({Pattern, New, _}, Text) -> re:replace(Text, Pattern, New) end, Source, Changes),
    Lines = [Line || {_, _, Added} <- Changes, Line <- Added],
    edit(recommended, File, lists:join("\n", ["# In the selector, as on " ?PUBLIC_URL "/setup" | Lines]),
         [Upgraded || lists:all(fun({Pattern, _, _}) -> matches(Source, Pattern) end, Changes)]).

mix_options(#{file := File, selector := Selector}, Names) ->
    Organization = case Names of [Name] -> [Name]; [] -> []; _ -> ["ORGANIZATION"] end,
    Guard = string:replace(string:trim(embedded("guard.exs")), ?PUBLIC_URL, project_url()),
    [{required, [hex, api_url], "\"" ?PUBLIC_URL "/api\""} || not pins_api_url(File)] ++
        [{recommended, [aliases, hexhub], string:replace(Guard, "config/config.exs", committed_name(Selector))}] ++
        [{organization, [package, organization], ["\"", Each, "\""]} || Each <- Organization].

%% In an umbrella's child, the shared file has an absolute path.
committed_name(File) ->
    case filename:pathtype(File) of
        absolute -> path(filename:basename(filename:dirname(File)), filename:basename(File));
        _ -> File
    end.

guarded_tasks() ->
    string:lexemes("@GUARDED_TASKS@", " ").

purpose(hex) -> "Prevents publishing to hex.pm";
purpose(aliases) -> "Loads the HexHub selector for editors, and stops without it";
purpose(package) -> "Prevents a public release".

option_edit(File, {Kind, [Section, Key], Code}, Source) ->
    Entry = format("~p: ~ts", [Key, Code]),
    Aliases = [Entry | [["\"", Task, "\": [\"hexhub\", \"", Task, "\"]"] || Task <- guarded_tasks()]],
    Value = case Section of
                aliases -> ["\n  ", re:replace(utf8(lists:join(",\n", Aliases)), "\n(?=.)", "\n  ", [global]), "\n"];
                _ -> utf8(Entry)
            end,
    Lines = [format("# ~ts. Merge it with any other ~p: option.~n~p: [", [purpose(Section), Section, Section]), Value, "],"],
    edit(Kind, File, Lines, case matches(utf8(Code), "\"ORGANIZATION\"") of true -> manual; false -> Source end).

%%% rebar3

rebar3_edits(#{file := File, selector := Script} = Project, Names) ->
    [rebar3_selector_edit(Script) || not has_selector(Project)] ++
        [organizations_edit(File, Names) || Names /= [], not lists_organization(File, Names)].

rebar3_selector_edit(Script) ->
    {Selector, Source} = {embedded("selector.script"), read(Script)},
    %% A `coding` comment applies only in the first two lines.
    {match, [{0, Size}]} = re:run(Source, "\\A(?:(?:%.*\\n|\\r?\\n)?%.*coding\\s*[:=].*\\n)?"),
    {Header, Code} = split_binary(Source, Size),
    Content = [Header, Selector, Code],
    edit(required, Script, Selector, checked(Content, fun() -> tokens(Content) == tokens(Selector) ++ tokens(Source) end)).

organizations_edit(File, unknown) ->
    #{lines := Lines} = organizations_edit(File, [<<"ORGANIZATION">>]),
    edit(recommended, File, ["%% To add this automatically, name the organizations in the setup command.\n", Lines], manual);
organizations_edit(File, Names) ->
    Repos = ["{repos, [", lists:join(", ", [["#{name => <<\"hexpm:", Name, "\">>}"] || Name <- Names]), "]}"],
    Term = ["{hex, [", Repos, "]}.\n"],
    {Source, Terms} = {read(File), terms(File)},
    Hex = proplists:get_value(hex, Terms, []),
    %% rebar3 ignores a second `hex` term.
    Content =
        case lists:keymember(hex, 1, Terms) of
            false -> [trim_end(Source), "\n\n", Term];
            true -> re:replace(Source, "(?m)^\\{hex,\\s*\\[", ["&", Repos, [", " || Hex /= []]])
        end,
    Expected = lists:keystore(hex, 1, Terms, {hex, parse_terms([Repos, "."]) ++ Hex}),
    %% A project that lists repositories has chosen them. The final checks report one that it lacks.
    Kind = case rebar3_repositories(File) of [] -> required; _ -> recommended end,
    edit(Kind, File, Term, checked(Content, fun() -> not lists:keymember(repos, 1, Hex) andalso parse_terms(Content) == Expected end)).

lists_organization(File, unknown) -> rebar3_repositories(File) /= [];
lists_organization(File, Names) -> Names -- rebar3_repositories(File) == [].

checked(Content, IsCorrect) ->
    try true = IsCorrect(), Content
    catch error:_ -> manual
    end.

%% The tokens of a file's content, without their positions.
tokens(Content) ->
    Bytes = iolist_to_binary(Content),
    Encoding = case epp:read_encoding_from_binary(Bytes) of none -> utf8; Declared -> Declared end,
    {ok, Tokens, _} = erl_scan:string(unicode:characters_to_list(Bytes, Encoding)),
    [setelement(2, Token, 0) || Token <- Tokens].

parse_terms(Content) ->
    Elements = [case Token of {dot, _} -> {',', 0}; _ -> Token end || Token <- lists:droplast(tokens(Content))],
    {ok, Terms} = erl_parse:parse_term([{'[', 0}] ++ Elements ++ [{']', 0}, {dot, 0}]),
    Terms.
