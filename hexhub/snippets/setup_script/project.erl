%%% The project in the current directory

-define(PIN, "hex: [api_url: \"" ?HUB "/api\"],").

offer_selectors(Names, #{organizations := Organizations}, Options) ->
    %% Any user can add you to an organization, so several are never listed by default.
    Listed =
        case {Names, Organizations} of
            {[], [_, _ | _]} -> unknown;
            {[], _} -> Organizations;
            _ -> Names
        end,
    case {project_tools(), selects_other_hub()} of
        {[], _} ->
            print("~nNext, run this in each project that does not select the hub yet:~n~n  ~ts~n",
                  [lists:join(" ", [saved_command(default_directory()), "setup" | Names])]);
        {_, true} ->
            print("This project selects another hub, and was not changed.", []);
        {Tools, false} ->
            offer_edits(lists:append([edits(Tool, Listed) || Tool <- Tools]), Options)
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
edits(mix, _) ->
    File = selector_file(mix),
    Selector = embedded("selector.exs"),
    Config = case read(File) of <<>> -> "import Config"; Text -> trim_end(Text) end,
    [{File, Selector, [Config, "\n\n", Selector]} || not has_selector(mix)] ++
        [{Project, "# In the project function\n" ?PIN, pin_api_url(read(Project))} || Project <- unpinned_files()];
edits(rebar3, Organizations) ->
    File = selector_file(rebar3),
    Selector = embedded("selector.script"),
    [{File, Selector, [Selector, read(File)]} || not has_selector(rebar3)] ++
        [organizations_edit(Organizations) || Organizations /= [], not lists_organization(Organizations)].

pin_api_url(Source) ->
    Start = "(\\bdef project(?:\\(\\))?(?: do|,\\s*do:)\\s*\\[)(\\s*)(?=\\w+:)",
    case matches(Source, Start) andalso not matches(Source, "\\bhex:\\s+[^:\"\\s]") of
        true -> re:replace(Source, Start, "\\1\\2" ?PIN "\\2");
        false -> manual
    end.

organizations_edit(unknown) ->
    {File, Lines, _} = organizations_edit([<<"ORGANIZATION">>]),
    {File, ["%% To add this automatically, name the organizations in the setup command.\n", Lines], manual};
organizations_edit(Names) ->
    Repos = ["{repos, [", lists:join(", ", [["#{name => <<\"hexpm:", Name, "\">>}"] || Name <- Names]), "]}"],
    Term = ["{hex, [", Repos, "]}.\n"],
    Source = read("rebar.config"),
    Start = "(?m)^\\{hex,\\s*\\[",
    %% rebar3 ignores a second `hex` term.
    Content =
        case proplists:get_value(hex, terms("rebar.config")) of
            undefined -> [trim_end(Source), "\n\n", Term];
            Hex ->
                case Hex /= [] andalso matches(Source, Start) andalso not lists:keymember(repos, 1, Hex) of
                    true -> re:replace(Source, Start, ["&", Repos, ", "]);
                    false -> manual
                end
        end,
    {"rebar.config", Term, Content}.

lists_organization(unknown) -> rebar3_repositories() /= [];
lists_organization(Names) -> Names -- rebar3_repositories() == [].

rebar3_repositories() ->
    [lists:last(string:split(Name, "hexpm:"))
     || {hex, Hex} <- terms("rebar.config"), Term <- Hex, element(1, Term) == repos,
        #{name := Name} <- element(tuple_size(Term), Term), Name /= <<"hexpm">>].

project_tools() ->
    [Tool || {Tool, File} <- [{mix, "mix.exs"}, {rebar3, "rebar.config"}], filelib:is_regular(File)].

mix_files() ->
    filelib:wildcard("mix.exs") ++ filelib:wildcard("apps/*/mix.exs").

unpinned_files() ->
    [File || File <- mix_files(), not matches(code(File), "api_url:\\s*\"\\Q" ?HUB "/api\\E")].

selector_file(rebar3) ->
    "rebar.config.script";
selector_file(mix) ->
    case re:run(code("mix.exs"), "config_path:\\s*\"([^\"#]+)\"", [{capture, [1], list}]) of
        {match, [File]} -> File;
        nomatch -> "config/config.exs"
    end.

has_selector(Tool) ->
    matches(code(selector_file(Tool)), "\\Q.hexhub/" ?NAME "/select.\\E").

selects_other_hub() ->
    lists:any(fun(Tool) ->
        matches(code(selector_file(Tool)), "\\.hexhub/.+/select\\.") andalso not has_selector(Tool)
    end, project_tools()).

%% A file's content without its comment lines.
code(File) ->
    re:replace(read(File), "(?m)^[ \\t]*[#%](?!\\{).*", "", [global]).

project_problems(Dir, Profile) ->
    MachineWide = is_machine_wide(Dir),
    Selecting = [Tool || Tool <- project_tools(), has_selector(Tool)],
    Unselected = [Tool || Tool <- project_tools() -- Selecting, not MachineWide, not selects_other_hub()],
    print("Selected by:   ~ts", [if MachineWide -> "the environment, for every project";
                                    Selecting /= [] -> lists:join(", ", [selector_file(T) || T <- Selecting]);
                                    true -> "nothing in this directory" end]),
    [format("This project has private dependencies, but ~ts does not select the profile. "
            "~p would use hex.pm. Run: ~ts", [selector_file(Tool), Tool, saved_command(Dir)])
     || Tool <- Unselected, has_private_dependencies(Tool, Profile)] ++
        [format("~ts overrides the profile. Unset it.", [Name]) || MachineWide, Name <- stray_variables()].

has_private_dependencies(Tool, #{organizations := Organizations, vendors := Vendors}) ->
    lists:any(fun(Name) ->
        case Tool of
            rebar3 ->
                lists:member(Name, rebar3_repositories());
            mix ->
                Quoted = ["[\":](\\w+:)?\\Q", Name, "\\E\\b"],
                matches([code(File) || File <- mix_files()], ["(repo|organization):?\\s+", Quoted]) orelse
                    matches(read("mix.lock"), ["\\], ", Quoted])
        end
    end, Organizations ++ [Name || #{name := Name} <- Vendors]).

%% rebar3's files do not record a dependency's repository, so only the hub can identify a private one.
unlisted_organization_problems(#{key := Key, organizations := Organizations} = Profile) ->
    Packages = [package_name(Dependency) || {deps, List} <- terms("rebar.config"), Dependency <- List],
    UsesDefault = has_selector(rebar3) orelse is_profile(os:getenv("REBAR_GLOBAL_CONFIG_DIR", "")),
    Listed = rebar3_repositories() ++ [Name || UsesDefault, Name <- maps:get(default_organizations, Profile)],
    [format("~ts is a package of ~ts, but rebar.config lists no organization. To use it, run: ~ts setup ~ts",
            [Package, Organization, saved_command(default_directory()), Organization])
     || Packages /= [], Listed == [], not selects_other_hub(),
        Organization <- Organizations, Names <- [package_names(Organization, Key)], Package <- Packages,
        binary:match(Names, <<10, (byte_size(Package)), Package/binary>>) /= nomatch].

package_name(Name) when is_atom(Name) ->
    atom_to_binary(Name);
package_name(Dependency) ->
    package_name(hd([Name || {pkg, Name} <- tuple_to_list(Dependency), is_atom(Name)] ++ [element(1, Dependency)])).
