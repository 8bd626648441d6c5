%%% Credentials, and the checks against the hub

-define(CLIENT_ID, "@CLIENT_ID@").
-define(SIGN_IN, ['$oauth_token', '$oauth_tokens', '$write_key', '$read_key', '$encrypted_key', encrypted_key]).
-define(RENEWAL_SECONDS, (30 * 86400)).

%% The public URL comes first. The others are former host names, and those of replicas.
hub_urls() -> string:lexemes("@URLS@", " ").
hub_names() -> string:lexemes("@NAMES@", " ").

verify_public_key() ->
    string:trim(download("/public_key", nil)) == string:trim(?PUBLIC_KEY) orelse
        fail("The hub's signing key differs from the one in this script. "
             "If it was rotated, run the command on ~ts/setup again.", [?HUB]).

%% `issued` marks a key that this script requested, and may therefore revoke.
choose_credential(_, #{"--public" := _}) ->
    #{key => nil, issued => false};
choose_credential(_, #{login := _}) ->
    sign_in();
choose_credential(Stored, _) ->
    case os:getenv("HUB_KEY") of
        false ->
            case {is_reusable(Stored), is_ci()} of
                {true, _} -> maps:with([key, issued], Stored);
                {false, false} -> sign_in();
                {false, true} -> fail("HUB_KEY is not set. Store an API key that can fetch as that secret.", [])
            end;
        Value ->
            Key = utf8(string:trim(Value)),
            matches(Key, "\\A[!-~]+\\z") orelse
                fail("HUB_KEY is empty or malformed. Set it to an API key, or unset it to sign in.", []),
            [fail("HUB_KEY belongs to ~ts. Replace it, or unset it to sign in.", [Url])
             || Url <- other_hubs_with_key(Key)],
            #{key => Key, issued => false}
    end.

is_reusable(#{key := nil}) ->
    false;
is_reusable(#{key := Key, issued := Issued, expires_at := Expiry}) ->
    Renew = Issued andalso is_integer(Expiry) andalso Expiry < os:system_time(second) + ?RENEWAL_SECONDS,
    not Renew andalso not is_rejected(Key).

is_rejected(Key) ->
    element(1, request(get, "/setup/profile", Key, none)) == 401.

sign_in() ->
    {ok, Host} = inet:gethostname(),
    case oauth("device_authorization", [{"scope", "api:read repositories"}, {"name", Host}]) of
        {200, #{<<"device_code">> := Code, <<"user_code">> := <<First:4/binary, Last/binary>>} = Reply} ->
            print("To sign in, open this page and confirm the code ~ts-~ts:~n~n  ~ts~n",
                  [First, Last, maps:get(<<"verification_uri_complete">>, Reply)]),
            #{key => wait_for_approval(Code, maps:get(<<"interval">>, Reply)), issued => true};
        Response ->
            fail("The sign-in failed: ~ts", [describe_response(Response)])
    end.

wait_for_approval(Code, Seconds) ->
    timer:sleep(Seconds * 1000),
    Grant = "urn:ietf:params:oauth:grant-type:device_code",
    case oauth("token", [{"grant_type", Grant}, {"device_code", binary_to_list(Code)}]) of
        {200, #{<<"access_token">> := Key}} -> Key;
        {400, #{<<"error">> := <<"authorization_pending">>}} -> wait_for_approval(Code, Seconds);
        {429, _} -> wait_for_approval(Code, Seconds + 5);
        Response -> fail("The sign-in failed: ~ts", [describe_response(Response)])
    end.

oauth(Endpoint, Fields) ->
    Form = uri_string:compose_query([{"client_id", ?CLIENT_ID} | Fields]),
    request(post, "/api/oauth/" ++ Endpoint, nil, {"application/x-www-form-urlencoded", Form}).

stored_sign_in(Dir) ->
    maps:with(?SIGN_IN, maps:from_list(terms_or_empty(path(Dir, "hex.config")))).

revoke_sign_in(#{'$oauth_token' := #{} = Fields}, Profile) ->
    [try
         configure_http(Profile),
         Hash = string:lowercase(binary_to_list(binary:encode_hex(crypto:hash(sha256, Token)))),
         successful_body("/api/oauth/revoke_by_hash", oauth("revoke_by_hash", [{"token_hash", Hash}]))
     catch
         throw:{failed, Message} ->
             warn("The mix sign-in was not revoked. ~ts~nRevoke it at ~ts/dashboard/sessions.", [Message, ?HUB])
     end || Token <- maps:values(maps:with([refresh_token, <<"refresh_token">>], Fields)), is_binary(Token)];
revoke_sign_in(SignIn, _) ->
    lists:any(fun(Value) -> is_binary(Value) end, maps:values(SignIn)) andalso
        warn("The sign-in of an older Hex created API keys. Revoke them at ~ts/dashboard/keys.", [?HUB]).

revoke_stored_key(Profile) ->
    revoke_if_issued(Profile, fun() -> configure_http(Profile) end).

revoke_if_issued(Credential) ->
    revoke_if_issued(Credential, fun() -> ok end).

revoke_if_issued(#{issued := false}, _) ->
    true;
revoke_if_issued(#{key := Key}, Connect) ->
    try
        Connect(),
        oauth("revoke", [{"token", binary_to_list(Key)}]),
        %% OAuth reports success for every revocation.
        is_rejected(Key) orelse fail("The hub still accepts it.", [])
    catch
        throw:{failed, Message} ->
            warn("The unused API key was not revoked. ~ts~nRevoke it at ~ts/dashboard/keys.", [Message, ?HUB])
    end.

%% Returns the repositories that the key can read, after a verified fetch.
verify_access(Key, Required) ->
    #{organizations := Organizations} = Access =
        case request(get, "/setup/profile", Key, none) of
            {200, #{<<"organizations">> := _} = Fields} -> atom_keys(Fields);
            {401, _} when Key == nil -> fail("This hub requires an API key. Sign in, or set HUB_KEY.", []);
            {401, _} = Response -> fail("The hub rejected the API key: ~ts~nSet HUB_KEY to another key, "
                                        "or use the login command.", [describe_response(Response)]);
            Response -> fail("The hub returned no profile: ~ts", [describe_response(Response)])
        end,
    [fail("The credential cannot fetch from the organization ~ts. Check its name, your membership "
          "and the key's permissions.~ts",
          [Name, [[" It can fetch from: ", lists:join(", ", Organizations), "."] || Organizations /= []]])
     || Name <- Required, not lists:member(Name, Organizations)],
    %% A key for named packages cannot read their organization's list.
    Listable = [Name || Name <- Required ++ Organizations, not is_map_key(Name, maps:get(packages, Access))],
    package_names(hd(Listable ++ [<<"hexpm">>]), Key),
    Access#{vendors := [atom_keys(Vendor) || Vendor <- maps:get(vendors, Access)]}.

atom_keys(Map) ->
    maps:from_list([{binary_to_atom(Name), Value} || {Name, Value} <- maps:to_list(Map)]).

%% Fetches a repository's package list, verifies its signature, and returns the encoded list.
package_names(Repository, Key) ->
    Path =
        case Repository of
            <<"hexpm">> -> "/repo/names";
            _ -> "/repo/repos/" ++ binary_to_list(Repository) ++ "/names"
        end,
    signed_payload(Path, download(Path, Key)).

signed_payload(Path, Body) ->
    try
        <<10, Signed/binary>> = zlib:gunzip(Body),
        {Payload, <<18, Rest/binary>>} = protobuf_field(Signed, 0, 0),
        {Signature, _} = protobuf_field(Rest, 0, 0),
        [Pem] = public_key:pem_decode(?PUBLIC_KEY),
        true = public_key:verify(Payload, sha512, Signature, public_key:pem_entry_decode(Pem)),
        Payload
    catch
        error:_ -> fail("~ts~ts lacks the hub's signature. Check whether a proxy modifies it.", [?HUB, Path])
    end.

protobuf_field(<<1:1, Bits:7, Rest/binary>>, Size, Shift) ->
    protobuf_field(Rest, Size + (Bits bsl Shift), Shift + 7);
protobuf_field(<<0:1, Bits:7, Rest/binary>>, Size, Shift) ->
    split_binary(Rest, Size + (Bits bsl Shift)).
