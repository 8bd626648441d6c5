%%% HTTP requests. Redirects are never followed, so the API key reaches only the hub.

configure_http(#{authorities := Stored}) ->
    [element(1, application:ensure_all_started(App)) == ok orelse
         fail("Erlang's ~p application is missing. Install the package erlang-~p.", [App, App])
     || App <- [inets, ssl]],
    #{scheme := Scheme, host := Host} = uri_string:parse(?HUB),
    put(tls_options, tls_options(Scheme, Stored)),
    put(http_options, [{autoredirect, false}, {connect_timeout, 10000}, {timeout, 180000} | configure_proxy(Scheme, Host)]).

tls_options("http", _) ->
    %% Unused, but without it Erlang fails on a system that has no certificates.
    [{verify, verify_none}];
tls_options("https", Stored) ->
    Trusted = lists:usort(given_authorities() ++ Stored ++ system_certificates()),
    Trusted /= [] orelse
        fail("This system has no CA certificates. Install ca-certificates, or set HEX_CACERTS_PATH.", []),
    Wildcards = [{match_fun, public_key:pkix_verify_hostname_match_fun(https)}],
    %% The default verdicts, with a copy of each valid certificate for verified_chain.
    Verify = fun
        (_, {bad_cert, _} = Reason, _) -> {fail, Reason};
        (_, {extension, _}, Script) -> {unknown, Script};
        (Certificate, Event, Script) when Event == valid; Event == valid_peer -> Script ! {verified, Certificate}, {valid, Script}
    end,
    [{verify, verify_peer}, {cacerts, Trusted}, {customize_hostname_check, Wildcards}, {verify_fun, {Verify, self()}}].

verified_chain() ->
    receive {verified, Certificate} -> [Certificate | verified_chain()]
    after 0 -> []
    end.

configure_proxy(Scheme, Host) ->
    Name = Scheme ++ "_proxy",
    Proxy = network_setting([Name, string:uppercase(Name)], list_to_atom(Name)),
    Exceptions = string:lexemes(network_setting(["no_proxy", "NO_PROXY"], no_proxy), ", "),
    IsExempt = fun(Entry) ->
        Entry == "*" orelse lists:suffix("." ++ string:trim(Entry, leading, "*."), "." ++ Host)
    end,
    case Proxy == "" orelse lists:any(IsExempt, Exceptions) of
        true ->
            [];
        false ->
            case uri_string:parse("//" ++ lists:last(string:split(Proxy, "://"))) of
                #{host := [_ | _] = ProxyHost} = Parts ->
                    Address = {{ProxyHost, maps:get(port, Parts, 80)}, []},
                    ok = httpc:set_options([{proxy, Address}, {https_proxy, Address}]),
                    [{proxy_auth, {uri_string:unquote(User), uri_string:unquote(Password)}}
                     || [User, Password] <- [string:split(maps:get(userinfo, Parts, ""), ":")]];
                _ ->
                    fail("~ts is not a URL. Correct or unset it.", [Name])
            end
    end.

%% As in Hex, a variable overrides `mix hex.config`.
network_setting(Variables, Name) ->
    Stored = unicode:characters_to_list(proplists:get_value(Name, personal_hex_config(), "")),
    hd([Value || Variable <- Variables, [_ | _] = Value <- [os:getenv(Variable, "")]] ++ [Stored]).

download(Path, Key) ->
    successful_body(Path, request(get, Path, Key, none)).

successful_body(_, {200, Body}) -> Body;
successful_body(Path, Response) -> fail("Cannot fetch ~ts~ts: ~ts", [?HUB, Path, describe_response(Response)]).

%% One short attempt, for a file that can depend on an unavailable upstream. Returns no body or one.
try_download(Path, Key) ->
    Options = put(http_options, lists:keystore(timeout, 1, get(http_options), {timeout, 8000})),
    try [Body || {200, Body} <- [request(get, Path, Key, none, 1)]]
    catch throw:{failed, _} -> []
    after put(http_options, Options)
    end.

request(Method, Path, Key, Body) ->
    request(Method, Path, Key, Body, 10).

request(Method, Path, Key, Body, Attempts) ->
    Headers = [{"user-agent", "hexhub-setup"}, {"accept", "application/vnd.hex+erlang, */*;q=0.5"},
               {"connection", "close"} | [{"authorization", binary_to_list(Key)} || Key /= nil]],
    case Body of
        none -> send(Method, {?HUB ++ Path, Headers}, Attempts);
        {Type, Content} -> send(Method, {?HUB ++ Path, Headers, Type, Content}, Attempts)
    end.

%% The retries outlast an election, and reach another member during a rolling upgrade.
send(Method, Request, Attempts) ->
    case send_once(Method, Request) of
        {ok, {{_, Status, _}, _, Body}} ->
            OlderMember = Status == 404 orelse (Status == 401 andalso Method == post),
            case Attempts > 1 andalso (OlderMember orelse lists:member(Status, [502, 503, 504])) of
                true -> timer:sleep(1000), send(Method, Request, Attempts - 1);
                false -> {Status, decode(Body)}
            end;
        {error, Reason} ->
            Advice =
                case matches(atoms(Reason), "tls_alert") of
                    true -> "For a private CA, set HEX_CACERTS_PATH to its PEM file.";
                    false -> "Check your network, VPN and proxy."
                end,
            fail("Cannot reach ~ts (~ts). ~ts", [?HUB, atoms(Reason), Advice])
    end.

send_once(Method, Request) ->
    Send = fun(Family, Tls) ->
        ok = httpc:set_options([{ipfamily, Family}]),
        Options = [{body_format, binary}, {ipv6_host_with_brackets, true}],
        %% On a 503 with Retry-After, some versions of httpc retry without a limit.
        case httpc:request(Method, Request, [{ssl, Tls ++ get(tls_options)} | get(http_options)], [{sync, false} | Options]) of
            {ok, Id} ->
                receive
                    {http, {Id, {error, _} = Failure}} -> Failure;
                    {http, {Id, Response}} -> {ok, Response}
                after proplists:get_value(timeout, get(http_options)) -> {error, timeout}
                end;
            Failure -> Failure
        end
    end,
    case Send(inet, []) of
        {error, {failed_connect, [_, {inet, _, Reason}]}} when Reason == nxdomain; Reason == enetunreach -> Send(inet6, []);
        %% Erlang rejects TLS 1.3 without middlebox compatibility. Hex uses TLS 1.2.
        {error, {failed_connect, [_, {_, _, {tls_alert, {unexpected_message, _}}}]}} -> Send(inet, [{versions, ['tlsv1.2']}]);
        Result -> Result
    end.

decode(<<131, _/binary>> = Body) -> binary_to_term(Body, [safe]);
decode(Body) -> Body.

describe_response({Status, Body}) ->
    Text =
        case Body of
            #{<<"error_description">> := Description} -> Description;
            #{<<"message">> := Message} -> Message;
            <<First, _/binary>> when First /= $<, byte_size(Body) < 500 -> Body;
            _ -> <<>>
        end,
    format("HTTP ~b ~ts", [Status, string:trim(re:replace(Text, "[^ -~]+", " ", [global]))]).
