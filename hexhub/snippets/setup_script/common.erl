%%% Files and messages

home() ->
    case init:get_argument(home) of
        {ok, [[Home] | _]} -> Home;
        _ -> fail("HOME is not set. Set it to your home directory.", [])
    end.

path(Dir, Name) ->
    filename:join(Dir, Name).

list(Dir) ->
    case file:list_dir(Dir) of
        {error, enoent} -> [];
        Result -> check(Result, Dir)
    end.

same_file(First, Second) ->
    Info = file:read_file_info(First),
    element(1, Info) == ok andalso Info == file:read_file_info(Second).

read(File) ->
    case file:read_file(File) of
        {error, enoent} -> <<>>;
        Result -> check(Result, File)
    end.

terms(File) ->
    case file:consult(File) of
        {error, enoent} -> [];
        {error, {Line, _, _}} -> fail("~ts has a syntax error in line ~p. Correct it first.", [File, Line]);
        Result -> check(Result, File)
    end.

terms_or_empty(File) ->
    case file:consult(File) of
        {ok, Terms} -> Terms;
        {error, _} -> []
    end.

without(Names, Settings) ->
    [Setting || Setting <- Settings, not lists:member(element(1, Setting), Names)].

write_terms(File, Terms) ->
    write(File, utf8([io_lib:format("~p.~n", [Term]) || Term <- Terms])).

%% Replaces a file atomically. It retains the permissions, and any symbolic link to it.
write(File, Content) ->
    case file:read_link(File) of
        {ok, Target} ->
            write(filename:absname(Target, filename:dirname(File)), Content);
        {error, _} ->
            Temporary = temporary_name(File),
            check(filelib:ensure_dir(File), File),
            try
                check(file:write_file(Temporary, <<>>), File),
                [check(file:change_mode(Temporary, file_mode(Info)), File) || {ok, Info} <- [file:read_file_info(File)]],
                check(file:write_file(Temporary, Content, [sync]), File),
                check(file:rename(Temporary, File), File)
            after
                file:delete(Temporary)
            end
    end.

%% Debian ships the header of this record in a separate package.
file_mode(FileInfo) ->
    element(8, FileInfo).

temporary_name(File) ->
    File ++ ".hexhub-" ++ os:getpid().

delete(File) ->
    case file:del_dir_r(File) of
        {error, enoent} -> ok;
        Result -> check(Result, File)
    end.

check(ok, _) -> ok;
check({ok, Value}, _) -> Value;
check({error, Reason}, File) -> fail("Cannot access ~ts: ~ts.", [File, file:format_error(Reason)]).

require_complete_script() ->
    matches(read(escript:script_name()), "\n%%% END\n$") orelse
        fail("This script is incomplete. Download it again from ~ts/hexhub-setup", [?HUB]).

%% Returns one of the files at the end of this script, also from another directory.
embedded(Name) ->
    Pattern = ["(?m)^%%% FILE \\Q", Name, "\\E\\n((?:%\\| .*\\n)+)"],
    {match, [Lines]} = re:run(read(get(script)), Pattern, [{capture, [1], binary}]),
    re:replace(Lines, "(?m)^%\\| ", "", [global, {return, binary}]).

matches(Text, Pattern) ->
    re:run(Text, Pattern, [{capture, none}]) == match.

trim_end(Text) ->
    re:replace(Text, "[\\r\\n]+\\z", "").

utf8(Text) ->
    unicode:characters_to_binary(Text).

%% Encodes text that contains file names.
native(Text) ->
    unicode:characters_to_binary(Text, unicode, file:native_name_encoding()).

from_native(Bytes) ->
    unicode:characters_to_list(Bytes, file:native_name_encoding()).

quote(Text) ->
    ["'", string:replace(Text, "'", "'\\''", all), "'"].

shell_path(File) ->
    case string:prefix(File, default_directory() ++ "/") of
        nomatch -> quote(File);
        Name -> ["~/.hexhub/", filename:basename(default_directory()), "/", Name]
    end.

confirm(_, #{"--yes" := _}) ->
    true;
confirm(_, #{"--machine" := _}) ->
    false;
confirm(Question, _) ->
    Reply = not is_ci() andalso io:get_line("\n" ++ Question ++ " [y/N] "),
    is_list(Reply) orelse print("~nThere is no input. To accept, add --yes.", []),
    is_list(Reply) andalso is_yes(Reply).

%% Whether to ask a question that --yes must not answer.
is_attended(Options) ->
    not is_ci() andalso not is_map_key("--yes", Options).

ask(Question) ->
    case io:get_line(lists:flatten(["\n", Question, " "])) of
        [_ | _] = Reply -> string:trim(Reply);
        _ -> print("~nThere is no input.", []), ""
    end.

is_yes(Reply) ->
    matches(utf8(Reply), "(?i)^\\s*y(es)?\\s*$").

is_ci() ->
    not lists:member(os:getenv("CI", ""), ["", "false", "0"]).

%% Describes an error without its strings, which could contain a credential.
atoms(Term) ->
    lists:join(" ", [atom_to_list(Atom) || Atom <- collect_atoms(Term)]).

collect_atoms(Atom) when is_atom(Atom) -> [Atom];
collect_atoms(Tuple) when is_tuple(Tuple) -> collect_atoms(tuple_to_list(Tuple));
collect_atoms([{to_address, _}, {_Family, _Options, Reason}]) -> collect_atoms(Reason);
collect_atoms([First | Rest]) -> collect_atoms(First) ++ collect_atoms(Rest);
collect_atoms(_) -> [].

format(Format, Values) -> io_lib:format(Format, Values).
print(Format, Values) -> io:format(Format ++ "~n", Values).
warn(Format, Values) -> io:format(standard_error, Format ++ "~n", Values).
fail(Format, Values) -> throw({failed, format(Format, Values)}).
