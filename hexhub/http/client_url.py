"""The URL that generated client configuration uses to reach the hub."""

from __future__ import annotations

from urllib.parse import urlsplit

from hexhub.http.call import Call

DEFAULT_PORTS = {"http": ":80", "https": ":443"}


def client_url(call: Call) -> str:
    """Return the configured URL that the request names, or the public URL.

    Clients send their keys to the result, so `Host` only selects among the operator's URLs.
    """
    host = call.request.headers.get("Host", "").lower()
    for url in (call.hub.url, *call.hub.alternate_urls):
        parts = urlsplit(url.lower())
        port = DEFAULT_PORTS[parts.scheme]
        if parts.netloc.removesuffix(port) == host.removesuffix(port):
            return url
    return call.hub.url
