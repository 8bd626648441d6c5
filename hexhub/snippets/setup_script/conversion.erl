%%% The former lines of a mix project: a selector in its configuration, and options in mix.exs
%%%
%%% They are removed only after the selector in mix.exs is committed. In one commit, a forgotten
%%% file could leave the project with no selector.

offer_conversion([], _, _) ->
    ok;
offer_conversion(Edits, Dir, Options) ->
    case is_attended(Options) of
        true ->
            print("~nThe former selector lines still work. A shorter block can replace them, in two commits.", []),
            describe_edits(Edits),
            Automatic = [Edit || Edit <- Edits, is_automatic(Edit)],
            Automatic /= [] andalso is_yes(ask("Convert now? This only adds the block. [y/N]")) andalso apply_edits(Automatic),
            [print("~ts cannot be converted automatically. Add the block yourself.", [File]) || #{file := File} <- Edits -- Automatic];
        false ->
            is_ci() orelse print("The former selector lines were not changed. To convert them, run: ~ts", [saved_command(Dir)])
    end.

offer_former_removal(Folders, Dir, Profile, Options) ->
    Edits = plan_edits(Folders, fun(Projects) ->
        former_removals([Project || #{tool := mix} = Project <- Projects], Dir, Profile, Options)
    end),
    lists:any(fun(#{kind := Kind}) -> Kind == postponed end, Edits) andalso not is_ci() andalso
        print("After the block in each mix.exs is committed, remove the former selector lines with: ~ts", [saved_command(Dir)]),
    {Automatic, Manual} = lists:partition(fun(Edit) -> is_automatic(Edit) end, [Edit || #{kind := removal} = Edit <- Edits]),
    Automatic == [] orelse
        print("~nThe block is committed, so these files no longer need the former selector lines:~n~ts",
              [[["\n  ", File, [" (the whole file)" || Content == deleted]] || #{file := File, content := Content} <- Automatic]]),
    Automatic /= [] andalso is_yes(ask("Remove the former lines? [y/N]")) andalso apply_edits(Automatic),
    Manual == [] orelse
        print("~nThese former selector lines cannot be removed automatically. Remove them yourself:~n~ts",
              [[describe_added_lines(File, false, former_patterns(File)) || #{file := File} <- Manual]]).

former_removals(Projects, Dir, Profile, Options) ->
    Targets = [{Project, File} || lists:all(fun(Project) -> has_block(Project) end, Projects),
                                  #{former := Files} = Project <- Projects, File <- Files],
    IsCommitted = fun(#{file := File}) -> names_hub(git(["show", "HEAD:./" ++ File])) end,
    case Targets /= [] andalso is_attended(Options) andalso lists:all(IsCommitted, Projects) of
        false ->
            [edit(postponed, File, "", manual) || {_, File} <- Targets];
        true ->
            Edits = check_mix_edits([{Project, edit(removal, File, "", without_former_lines(Project, File))} || {Project, File} <- Targets],
                                    Dir, Profile),
            %% An alias that outlived the former selector would load the configuration twice.
            case lists:all(fun(Edit) -> is_automatic(Edit) end, Edits) of
                true -> [delete_if_empty(Edit) || Edit <- Edits];
                false -> [Edit#{content := manual} || Edit <- Edits]
            end
    end.

%% Returns the candidates for the file's content.
without_former_lines(#{file := File}, File) ->
    Any = lists:join("|", former_patterns(File)),
    Rest = re:replace(read(File), ["^[ \\t]*(?:", Any, ")[ \\t]*\\r?\\n|(?:", Any, ") ?"], "", [global, multiline]),
    [Rest || not matches(Rest, "\"hexhub\"|\\bhexhub:|:hub_selected")];
without_former_lines(Project, Config) ->
    Source = re:replace(read(Config), "\r\n", "\n", [global]),
    case re:split(Source, ["\\n*(?:", former_patterns(Config), ")\\n*"]) of
        [Above, Below] ->
            Block = [trim_end(embedded("selector.exs")) || lists:member(Config, shared_config(Project))],
            [[lists:join("\n\n", [Part || Part <- [Above | Block] ++ [trim_end(Below)], iolist_size(Part) > 0]), "\n"]];
        _ ->
            []
    end.

%% The setup created such a file. mix fails without one that `config_path` names.
delete_if_empty(#{file := "config/config.exs", content := Content} = Edit) ->
    case matches(Content, "\\A\\s*import Config\\s*\\z") andalso not matches(code("mix.exs"), "\\bconfig_path\\b") of
        true -> Edit#{content := deleted};
        false -> Edit
    end;
delete_if_empty(Edit) ->
    Edit.

%% The widest match comes first, so that no empty option remains.
former_patterns(File) ->
    Url = "api_url:\\s*\"[^\"]*/api\"",
    Guard = "hexhub: fn _ ->(?s:.*?)run the setup\\.\"\\s*\\)\\s+end,?",
    %% 0.7.0 to 0.11.0 had other steps, and the last comment.
    Step = "(?:\"hexhub\"|fn _ ->\\s+Process.get\\(:hub_selected\\)\\s+\\|\\|\\s+Mix.Task.run\\(\"loadconfig\"\\)\\s+end),",
    Alias = ["(\"(?:deps|hex)\\.\\w+\"):\\s*\\[(?:\\s*(?:", Step, "|\"loadconfig\",))+\\s*\\g{-1}\\s*\\],?"],
    Comment = "# (?:Prevents publishing to hex.pm|Loads the HexHub selector for editors, and stops without it|"
              "Makes editors fetch from the hub)\\.",
    case filename:basename(File) of
        "mix.exs" ->
            [Comment, ["hex:\\s*\\[\\s*(?:", Comment, "\\s*)?", Url, ",?\\s*\\],?"],
             ["aliases:\\s*\\[(?:\\s*(?:", Comment, "|", Guard, "|", Alias, "))+\\s*\\],?"], [Url, ",?"], Guard, Alias, Step];
        _ ->
            ["(?:# Select the HexHub profile.*\\s+)?hub_profile =(?s:.*?)\"Set up this machine[^\"]*\"\\s*\\)\\s+end"
             "(?:\\s+Process.put\\(:hub_selected, true\\))?"]
    end.
