%%% Private certificate authorities. Hex and rebar3 have built-in lists, and ignore the system's.

given_authorities() ->
    case network_setting(["HEX_CACERTS_PATH"], cacerts_path) of
        "" ->
            [];
        File ->
            certificates(File) /= [] orelse
                fail("~ts contains no certificate. Set HEX_CACERTS_PATH to a PEM file.", [File]),
            certificates(File)
    end.

certificates(File) ->
    [Der || {'Certificate', Der, _} <- public_key:pem_decode(read(File))].

system_certificates() ->
    try [element(2, Certificate) || Certificate <- public_key:cacerts_get()]
    catch error:_ -> []
    end.

%% Call this after a request. A certificate of the system is never stored, so that its removal applies.
choose_authorities(#{authorities := Stored} = Old) ->
    case verified_chain() of
        [] ->
            #{authorities => [], has_bundle => false};
        Chain ->
            {Given, System} = {lists:usort(given_authorities()), system_certificates()},
            Issuers = [Der || Der <- Given ++ Stored, is_issuer(Der, Chain)],
            IsGenerated = filelib:is_regular(path(filename:dirname(os:getenv("HEX_CACERTS_PATH", "")), ?STATE)),
            %% In a copy of the public roots, a removed root looks like a private CA. 0.6.0 stored those.
            Others =
                case Given /= [] andalso not IsGenerated andalso Given -- System == Given of
                    true -> Given;
                    false -> [Der || is_map_key(has_bundle, Old), Der <- Stored]
                end,
            Private = lists:usort(Issuers ++ Others) -- System,
            (Given ++ Stored) -- (Private ++ Private ++ System ++ System) == [] orelse
                print("The profile omits CAs that neither issued the hub's certificate nor are in the system's store. "
                      "To trust them, set HEX_CACERTS_PATH to a file without the system's CAs.", []),
            #{authorities => Private, has_bundle => Issuers ++ Private /= [] orelse has_bundle(Old)}
    end.

is_issuer(Der, Chain) ->
    try lists:any(fun(Certificate) -> public_key:pkix_is_issuer(Certificate, Der) end, Chain)
    catch error:_ -> false
    end.

has_bundle(#{authorities := Authorities} = Profile) ->
    maps:get(has_bundle, Profile, Authorities /= []).

%% A profile of 0.6.0 lacks the script.
rebuild_bundles(Dir) ->
    Script = path(Dir, "cacerts.script"),
    not filelib:is_regular(Script) orelse file:script(Script, [{'Dir', Dir}]) == {ok, true} orelse
        fail("Cannot update the CA bundles. Check that you can write to ~ts and ~ts.", [Dir, personal_rebar3("")]).

%%% rebar3 reads its trusted certificates only from the user's own configuration, not the profile.

offer_rebar3_authorities(_, #{has_bundle := false}, _) ->
    ok;
offer_rebar3_authorities(Dir, #{id := Id, authorities := Authorities}, Options) ->
    Config = personal_rebar3("rebar.config"),
    Bundle = rebar3_bundle(),
    case proplists:get_value(ssl_cacerts_path, terms_or_empty(Config)) of
        Current when Current == undefined; Current == Bundle ->
            IsOffered = is_map_key("--yes", Options) orelse may_download_with_rebar3(),
            IsOffered andalso Current /= Bundle andalso
                print("For the private CA, rebar3 needs this in ~ts:~n~ts", [Config, rebar3_bundle_line()]),
            Unattended = is_map_key("--machine", Options) andalso
                (Current == Bundle orelse not filelib:is_regular(Config)),
            AcceptedBefore = Current == Bundle andalso filelib:is_regular(rebar3_authorities(Id)),
            case AcceptedBefore orelse Unattended orelse
                     (IsOffered andalso confirm("Make rebar3 trust the hub's CA in every project?", Options)) of
                true ->
                    Entries = [{'Certificate', Der, not_encrypted} || Der <- Authorities],
                    write(rebar3_authorities(Id), public_key:pem_encode(Entries)),
                    rebuild_bundles(Dir),
                    Current == Bundle orelse write(Config, [read(Config), rebar3_bundle_line()]),
                    IsOffered andalso Current /= Bundle andalso print("Updated ~ts.", [Config]);
                false ->
                    IsOffered andalso warn("rebar3 cannot reach the hub until you run the setup again and accept.", [])
            end;
        File ->
            Authorities -- certificates(File) /= [] andalso may_download_with_rebar3() andalso
                warn("rebar3 cannot reach the hub until you append its CA to ~ts.", [File])
    end.

%% In a mix project, rebar3 downloads only the plugins of the dependencies that it builds.
may_download_with_rebar3() ->
    not filelib:is_regular("mix.exs") orelse filelib:is_regular(os:getenv("REBAR_CONFIG", "rebar.config")) orelse
        [File || File <- filelib:wildcard("deps/*/rebar.config"), {plugins, [_ | _]} <- terms_or_empty(File)] /= [] orelse
        unfetched_rebar3_dependencies() /= [].

%% A new teammate runs the setup before the first fetch, so these dependencies' plugins are unknown.
unfetched_rebar3_dependencies() ->
    Locked = re:run(read("mix.lock"), "\"(\\w+)\": \\{:hex,[^[]*\\[(?:(?!:mix)[^]])*:rebar3", [global, {capture, [1], list}]),
    [Name || {match, Found} <- [Locked], [Name] <- Found, not filelib:is_dir(path("deps", Name))].

remove_rebar3_authorities(Dir, #{id := Id} = Profile) ->
    Config = personal_rebar3("rebar.config"),
    delete(rebar3_authorities(Id)),
    case {filelib:wildcard("hexhub-*.pem", personal_rebar3("")), binary:split(read(Config), rebar3_bundle_line())} of
        {[], [Before, After]} -> write(Config, [Before, ["\n" || After /= <<>>], After]), delete(rebar3_bundle());
        _ -> write_bundles(Dir, Profile)
    end.

write_bundles(Dir, Profile) ->
    has_bundle(Profile) andalso write(path(Dir, "cacerts.script"), embedded("cacerts.script")),
    rebuild_bundles(Dir).

%% rebar3 reads one file, so the bundle is generated from a file per profile.
rebar3_authorities(Id) ->
    personal_rebar3("hexhub-" ++ Id ++ ".pem").

%% Outside the profile, because every rebar3 download fails if this file is missing.
rebar3_bundle() ->
    personal_rebar3("hexhub.pem").

rebar3_bundle_line() ->
    utf8(["\n{ssl_cacerts_path, ", io_lib:write_string(rebar3_bundle()), "}.\n"]).
