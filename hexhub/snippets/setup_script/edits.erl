%%% The lines that select the profile in a project

-define(PIN, "hex: [api_url: \"" ?PUBLIC_URL "/api\"],").

offer_selectors(Names, #{organizations := Organizations}, Options) ->
    %% Any user can add you to an organization, so several are never listed by default.
    Listed =
        case {Names, Organizations} of
            {[], [_, _ | _]} -> unknown;
            {[], _} -> Organizations;
            _ -> Names
        end,
    Projects = projects(),
    case {Projects, selects_other_hub(Projects)} of
        {[], _} ->
            print("~nNext, run this in each project that does not select the hub yet:~n~n  ~ts~n",
                  [lists:join(" ", [saved_command(default_directory()), "setup" | Names])]);
        {_, true} ->
            print("This project selects another hub, and was not changed.", []);
        {_, false} ->
            [fail("This project was not changed. ~ts", [Problem]) || Problem <- variable_path_problems(Projects)],
            offer_edits(lists:uniq(lists:append([edits(Project, Listed) || Project <- Projects])), Options)
    end.

offer_edits([], _) ->
    print("This project selects the profile.", []);
offer_edits(Edits, Options) ->
    [print("~n~ts needs:~n~n~ts", [File, re:replace(string:trim(Lines), "(?m)^(?=.)", "  ", [global])])
     || {File, Lines, _} <- Edits],
    Automatic = [{File, Content} || {File, _, Content} <- Edits, Content /= manual],
    Accepted = Automatic /= [] andalso confirm("Add these lines to this project?", Options),
    [write(File, with_line_endings(read(File), Content)) || Accepted, {File, Content} <- Automatic],
    [case Accepted andalso Content /= manual of
         true -> print("Updated ~ts. Commit it.", [File]);
         false -> print("~ts was not changed. Add its lines before using the hub in this project.", [File])
     end || {File, _, Content} <- Edits].

with_line_endings(Original, Content) ->
    case matches(Original, "\r\n") of
        true -> re:replace(Content, "\r?\n", "\r\n", [global]);
        false -> Content
    end.

%% Each edit is {File, Lines, NewContent}, with `manual` where the position is uncertain.
edits(#{tool := mix, file := File, selector := Config} = Project, _) ->
    Selector = embedded("selector.exs"),
    Current = case read(Config) of <<>> -> "import Config"; Text -> trim_end(Text) end,
    IsPinned = matches(code(File), "api_url:\\s*\"\\Q" ?PUBLIC_URL "/api\\E"),
    [{Config, Selector, [Current, "\n\n", Selector]} || not has_selector(Project)] ++
        [{File, "# In the project function\n" ?PIN, pin_api_url(read(File))} || not IsPinned];
edits(#{tool := rebar3, file := File, selector := Script} = Project, Names) ->
    Selector = embedded("selector.script"),
    [{Script, Selector, [Selector, read(Script)]} || not has_selector(Project)] ++
        [organizations_edit(File, Names) || Names /= [], not lists_organization(File, Names)].

pin_api_url(Source) ->
    Start = "(\\bdef project(?:\\(\\))?(?: do|,\\s*do:)\\s*\\[)(\\s*)(?=\\w+:)",
    case matches(Source, Start) andalso not matches(Source, "\\bhex:\\s+[^:\"\\s]") of
        true -> re:replace(Source, Start, "\\1\\2" ?PIN "\\2");
        false -> manual
    end.

organizations_edit(File, unknown) ->
    {File, Lines, _} = organizations_edit(File, [<<"ORGANIZATION">>]),
    {File, ["%% To add this automatically, name the organizations in the setup command.\n", Lines], manual};
organizations_edit(File, Names) ->
    Repos = ["{repos, [", lists:join(", ", [["#{name => <<\"hexpm:", Name, "\">>}"] || Name <- Names]), "]}"],
    Term = ["{hex, [", Repos, "]}.\n"],
    Source = read(File),
    Start = "(?m)^\\{hex,\\s*\\[",
    %% rebar3 ignores a second `hex` term.
    Content =
        case proplists:get_value(hex, terms(File)) of
            undefined -> [trim_end(Source), "\n\n", Term];
            Hex ->
                case Hex /= [] andalso matches(Source, Start) andalso not lists:keymember(repos, 1, Hex) of
                    true -> re:replace(Source, Start, ["&", Repos, ", "]);
                    false -> manual
                end
        end,
    {File, Term, Content}.

lists_organization(File, unknown) -> rebar3_repositories(File) /= [];
lists_organization(File, Names) -> Names -- rebar3_repositories(File) == [].
