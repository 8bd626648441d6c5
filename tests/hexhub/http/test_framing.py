"""Message boundaries as the response cache tracks them."""

import pytest

from hexhub.http.response_cache.framing import HEAD_SIZE_MAX, Framing

GET = b"GET / HTTP/1.1\r\nHost: hub\r\n\r\n"
POST = b"POST / HTTP/1.1\r\nHost: hub\r\n"
CHUNKED = POST + b"Transfer-Encoding: Chunked\r\n\r\n"


@pytest.mark.parametrize("step", [1, 2, 3, 7, 1000])
def test_boundaries_do_not_depend_on_how_bytes_arrive(step):
    messages = [
        POST + b"content-length: %d\r\n\r\n" % len(GET) + GET,
        GET,
        CHUNKED + b"%X\r\n%b\r\n5\r\n0\r\n\r\n\r\n0\r\n\r\n" % (len(GET), GET),
    ]
    data, framing = b"".join(messages), Framing()
    ends = {len(b"".join(messages[:count])) for count in (1, 2, 3)}
    for at in range(0, len(data), step):
        framing.feed(data[at : at + step])
        assert framing.at_boundary == (min(at + step, len(data)) in ends)
    assert framing.requests == 3


@pytest.mark.parametrize(
    "data",
    [
        POST + b"Content-Length: 0\r\nTransfer-Encoding: chunked\r\n\r\n",
        POST + b"Content-Length: 0\r\nContent-Length: 0\r\n\r\n",
        POST + b"Content-Length: +0\r\n\r\n",
        POST + b"Content-Length : 5\r\n\r\n",
        POST + b"A: b\nContent-Length: 0\r\n\r\n",
        POST + b"Upgrade: websocket\r\n\r\n",
        POST + b"Connection: close\r\n\r\n",
        pytest.param(POST + b"A: " + b"b" * HEAD_SIZE_MAX + b"\r\n\r\n", id="long head"),
        CHUNKED + b"0\r\nTrailer: x\r\n\r\n",
        CHUNKED + b"1\r\nab\r\n0\r\n\r\n",
    ],
)
def test_ambiguous_framing_disables_the_cache_for_the_connection(data):
    framing = Framing()
    for piece in (data, GET, GET):
        framing.feed(piece)
        assert not framing.at_boundary
