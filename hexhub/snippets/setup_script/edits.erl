%%% The lines that select the profile in a project
%%%
%%% An edit has a `file`, the `lines` to display, and the file's new `content`, which is `manual` if no
%%% safe position was found. Its `kind` is `required`, `recommended` or `organization`, or one of
%%% conversion.erl. Each question's edits are planned after the earlier ones were applied.

offer_selectors([], _, Names, Dir, _, _) ->
    print("~nNext, run this in each project that does not select the hub yet:~n~n  ~ts~n",
          [lists:join(" ", [saved_command(Dir), "setup" | Names])]);
offer_selectors(Folders, Before, Names, Dir, #{organizations := Organizations} = Profile, Options) ->
    %% Any user can add you to an organization, so several are never listed by default.
    Listed =
        case {Names, Organizations} of
            {[], [_, _ | _]} -> unknown;
            {[], _} -> Organizations;
            _ -> Names
        end,
    All = plan_edits(Folders, fun(Projects) ->
        [fail("The profile was saved, but this project was not changed. ~ts", [Problem]) || Problem <- other_hub_problems(Projects)],
        check_mix_edits([{Project, Edit} || #{tool := mix} = Project <- Projects, Edit <- mix_edits(Project)], Dir, Profile) ++
            [Edit || #{tool := rebar3} = Project <- Projects, Edit <- rebar3_edits(Project, Listed)]
    end),
    {Conversions, Edits} = lists:partition(fun(#{kind := Kind}) -> Kind == conversion end, All),
    {Subject, Object} = case Folders of [_] -> {"This project selects", "this project"}; _ -> {"These projects select", "these projects"} end,
    Edits == [] andalso print("~ts the profile.", [Subject]),
    Remaining = offer_edits(Edits, fun() -> confirm("Add these lines to " ++ Object ++ "?", Options) end),
    IsDeclined = lists:any(fun(Edit) -> is_automatic(Edit) end, Remaining),
    offer_conversion(Conversions, Dir, Options),
    offer_former_removal(Folders, Dir, Profile, Options),
    IsDeclined orelse offer_organization(Folders, Listed, Dir, Profile, Options),
    Required = lists:uniq([File || #{kind := required, file := File} <- Remaining]),
    IsComplete = Required == [] orelse is_machine_wide(Dir),
    IsComplete orelse describe_commit(Folders, Before),
    IsComplete orelse
        fail("The profile was saved, but the setup is incomplete. Add the lines above to ~ts, and run it again.~n"
             "~tsFor a job that must not change the project, add --machine.",
             [lists:join(", ", Required), ["To accept every offered line, add --yes. " || IsDeclined]]).

%% One tool's umbrella child can be listed as another tool's project.
plan_edits(Folders, Function) ->
    Edits = [Edit#{file := below(Folder, File)} || {Folder, #{file := File} = Edit} <- in_each(Folders, Function)],
    lists:uniq(fun(#{file := File}) -> File end, Edits).

%% A library that is already public must not move because of --yes.
offer_organization(Folders, Listed, Dir, Profile, Options) ->
    Organization = case Listed of [Only] -> Only; _ -> <<"ORGANIZATION">> end,
    Edits = plan_edits([Folder || Listed /= [], Folder <- Folders], fun(Projects) ->
        organization_edits([File || #{tool := mix, file := File} <- Projects], Organization, Dir, Profile)
    end),
    %% The names are not sent, because the hub would request an unpublished one from its upstream.
    Lists = [List || Edits /= [], #{key := Key} <- [Profile], List <- try_payload("/repo/names", Key)],
    {Public, Private} = lists:partition(fun(#{package := Name}) -> lists:any(fun(List) -> lists_package(List, Name) end, Lists) end, Edits),
    offer_edits(Private, fun() -> confirm("Always publish to this organization, and never publicly?", Options) end),
    [offer_fork(Edit, Organization, Options) || Edit <- Public].

offer_fork(#{file := File, package := Name} = Edit, Organization, Options) ->
    print("~n~ts is a public package, and ~ts has its name.", [Name, File]),
    is_attended(Options) orelse print("It was not made private. For a private fork, run the setup on a laptop without --yes.", []),
    is_attended(Options) andalso is_yes(ask(format("Is this library a private fork of ~ts? [y/N]", [Name]))) andalso
        begin
            offer_edits([Edit], fun() -> true end),
            print("Before its first release, an administrator of the hub must run:~n~n  hexhub package allow ~ts/~ts~n", [Organization, Name])
        end.

%% Returns the edits that were not applied.
offer_edits(Edits, Confirm) ->
    describe_edits(Edits),
    Automatic = [Edit || Edit <- Edits, is_automatic(Edit)],
    Applied = [Edit || Automatic /= [], Confirm(), Edit <- Automatic],
    apply_edits(Applied),
    [case Kind of
         organization -> print("Without this option in ~ts, mix hex.publish publishes the package publicly, "
                               "or fails if the hub does not allow that.", [File]);
         _ -> print("~ts was not changed. Add its lines yourself.", [File])
     end || #{file := File, kind := Kind} <- Edits -- Applied],
    Edits -- Applied.

describe_edits(Edits) ->
    [print("~n~ts ~ts:~n~n~ts", [lists:join(", ", Files), case Files of [_] -> "needs"; _ -> "need" end,
                                 re:replace(string:trim(Lines), "(?m)^(?=.)", "  ", [global])])
     || Lines <- lists:uniq([Each || #{lines := Each} <- Edits]),
        Files <- [[File || #{file := File, lines := Each} <- Edits, Each == Lines]]].

apply_edits(Edits) ->
    [print("~ts ~ts.", [apply_edit(File, Content), File]) || #{file := File, content := Content} <- Edits].

apply_edit(File, deleted) ->
    delete(File),
    file:del_dir(filename:dirname(File)),
    "Deleted";
apply_edit(File, Content) ->
    Action = case filelib:is_regular(File) of true -> "Updated"; false -> "Created" end,
    write(File, with_line_endings(read(File), Content)),
    Action.

is_automatic(#{content := Content}) ->
    Content /= manual.

with_line_endings(Original, Content) ->
    case matches(Original, "\r\n") of
        true -> re:replace(Content, "\r?\n", "\r\n", [global]);
        false -> Content
    end.

edit(Kind, File, Lines, Content) ->
    #{kind => Kind, file => File, lines => iolist_to_binary(Lines), content => Content}.

%%% mix. mix_edits.exs checks and formats each edit.

%% Until it is checked, the content is a list of candidates.
mix_edits(#{file := File, selector := Selector} = Project) ->
    Block = embedded("selector.exs"),
    IsFormer = has_former_selector(Selector),
    Kind = case {has_selector(Project), IsFormer} of {false, _} -> required; {_, true} -> conversion; _ -> recommended end,
    Own = [edit(Kind, File, Block, [[trim_end(read(File)), "\n\n", Block]]) || not has_block(Project)],
    %% A file that returns a keyword list must end with it.
    Shared = [edit(case IsFormer of true -> conversion; false -> recommended end, Config, Block,
                   above_imports(Current, Block) ++ [[Current, "\n\n", Block], [Block, "\n", Current, "\n"]])
              || Config <- shared_config(Project), not selects_any_hub(Config), Current <- [trim_end(read(Config))]],
    %% A job cannot commit optional lines, and may check that its checkout is unchanged.
    [Edit || Kind == required orelse not is_ci(), Edit <- Own ++ Shared].

check_mix_edits(Planned, Dir, Profile) ->
    Requests = [{case File of Own -> project; _ -> config end, utf8(Own), utf8(File), [iolist_to_binary(Text) || Text <- Candidates]}
                || {#{file := Own}, #{file := File, content := Candidates}} <- Planned],
    [Edit#{content := Content} || {{_, Edit}, Content} <- lists:zip(Planned, plan_mix_edits(Requests, Dir, Profile))].

organization_edits(Files, Organization, Dir, Profile) ->
    Lines = ["# Prevents a public release. Merge it with any other package: option.\npackage: [organization: \"", Organization, "\"],"],
    Results = plan_mix_edits([{organization, utf8(File), Organization} || File <- Files], Dir, Profile),
    [(edit(organization, File, Lines, case Organization of <<"ORGANIZATION">> -> manual; _ -> Content end))#{package => Name}
     || {File, {Name, Content}} <- lists:zip(Files, Results)].

plan_mix_edits([], _, _) ->
    [];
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
