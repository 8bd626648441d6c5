%%% Other programs. Each starts in the current directory, where a version manager selects its version.

find_program(Name, Dir) ->
    [filename:absname(File) || [_ | _] = File <- [os:find_executable(Name), os:find_executable(Name, path(Dir, "bin"))]].

%% The variables that select the profile.
selection(Dir) ->
    [{Name, false} || Name <- stray_variables()] ++ variables(Dir).

%% Runs a program on the terminal with the profile selected, and returns its exit code.
execute(Program, Arguments, Dir, Variables) ->
    Found = find_program(Program, Dir),
    Found /= [] orelse fail("~ts was not found in PATH.", [Program]),
    Port = start_program([hd(Found) | Arguments], selection(Dir) ++ Variables, [nouse_stdio]),
    receive {Port, {exit_status, Status}} -> Status end.

%% Returns a program's output. Erlang cannot close its input, so without the shell a prompt would hang.
capture(Command, Variables) ->
    Shell = [[File, "-c", "exec \"$@\" </dev/null", "sh"] || [_ | _] = File <- [os:find_executable("sh")]],
    Port = start_program(lists:append(Shell) ++ Command, [{"HUB_KEY", false} | Variables], [stderr_to_stdout]),
    iolist_to_binary(port_output(Port)).

start_program([File | Arguments], Variables, Options) ->
    Environment = maps:to_list(maps:from_list([{"ESCRIPT_NAME", false} | Variables])),
    open_port({spawn_executable, File}, [{args, Arguments}, {env, Environment}, exit_status | Options]).

port_output(Port) ->
    receive
        {Port, {data, Data}} -> [Data | port_output(Port)];
        {Port, {exit_status, _}} -> []
    after 300000 -> "\nThe program did not finish within five minutes."
    end.

%% Calls a function with a temporary directory that has these files.
with_files(Dir, Files, Function) ->
    Work = temporary_name(path(Dir, "work")),
    try
        check(filelib:ensure_path(Work), Work),
        [check(file:write_file(path(Work, Name), Content), Work) || {Name, Content} <- Files],
        Function(Work)
    after
        file:del_dir_r(Work)
    end.

%% The start of a program's output, without stack frames, credentials or advice to disable verification.
excerpt(Output, #{key := Key}) ->
    Removed = ["\\e\\[[0-9;]*m", "(?<=//)[^/\\s]+@", "Set HEX_\\w+=1.*", "[^\\n -~]+", "\\n {4}\\(\\w+ [0-9].*"
               | [["\\Q", Key, "\\E"] || Key /= nil]],
    Lines = string:lexemes(iolist_to_binary(re:replace(Output, lists:join("|", Removed), "", [global])), "\n"),
    [["\n  ", string:slice(Line, 0, 500)] || Line <- lists:sublist(Lines, 12)].
