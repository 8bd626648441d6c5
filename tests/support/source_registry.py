"""A Hex server to import from, with a signed registry, an owners API, gzip and a rate limit."""

import gzip
import json
import threading
import time
from collections import Counter
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote

from hexhub.formats.crypto import signing_key
from hexhub.formats.packages import tarball
from hexhub.formats.repository import envelope, registry, registry_values as wire
from scripts.signing_chain import HEADER, purpose_of
from tests.hexhub.hubs import SIGNING_KEY

KEY = signing_key.load_private_key(SIGNING_KEY.read_bytes())
PEM, FINGERPRINT = signing_key.public_key_pem(KEY), signing_key.fingerprint(KEY.public_key())


class Registry:
    """Add releases, then call `build`. `files` has the content by path.

    With a `chain`, the files also have its signature, and responses have its header.
    """

    def __init__(self, name, prefix="", key=KEY, chain=None):
        self.name, self.prefix, self.key, self.chain = name, prefix, key, chain
        self.fingerprint = signing_key.fingerprint(key)
        self.releases, self.files = {}, {"/public_key": signing_key.public_key_pem(key)}
        self.refusal = 401
        """The status for a wrong secret."""
        self.statuses, self.requests = {}, Counter()
        self.secret = None
        self.tokens = None
        """With a list of valid tokens, the registry refuses the bare secret, as hex.pm documents."""
        self.exchange_replies = []
        """The status, headers and body of the next exchanges."""
        self.quotes_credential = False
        """Whether the responses for `statuses` repeat the Authorization header in a message."""
        self.limit = None
        """The API requests that are allowed before each 429. A window lasts one second."""
        self.limited = 0
        self._allowed, self._blocked_until, self._lock = 0, 0, threading.Lock()

    def add(self, body, *, retired=None, docs=None, owners=None):
        read = tarball.read_metadata(body)
        name, version = read.metadata["name"], read.metadata["version"]
        dependencies = tuple(
            wire.Dependency(
                package,
                fields["requirement"],
                repository=None
                if fields.get("repository") == self.name
                else fields.get("repository"),
            )
            for package, fields in (read.metadata["requirements"] or {}).items()
        )
        self.releases.setdefault(name, {})[version] = wire.RegistryRelease(
            version,
            read.inner_checksum,
            read.outer_checksum,
            dependencies,
            wire.Retired(wire.RetirementReason.SECURITY, retired) if retired else None,
        )
        self.files[f"{self.prefix}/tarballs/{name}-{version}.tar"] = body
        if docs:
            self.files[f"{self.prefix}/docs/{name}-{version}.tar.gz"] = docs
        rows = [{"username": user, "level": level} for user, level in (owners or {}).items()]
        self.files[f"/api{self.prefix}/packages/{name}/owners"] = json.dumps(rows).encode()

    def build(self):
        listed = []
        names = tuple(map(wire.NamesEntry, self.releases))
        entries = tuple(
            wire.VersionsEntry(name, tuple(each)) for name, each in self.releases.items()
        )
        payloads = {
            "names": registry.encode_names(self.name, names),
            "versions": registry.encode_versions(self.name, entries),
        }
        for name, releases in self.releases.items():
            package = wire.RegistryPackage(name, self.name, tuple(releases.values()))
            payloads[f"packages/{name}"] = registry.encode_package(package)
        for name, releases in self.releases.items():
            has_docs = {
                each: f"{self.prefix}/docs/{name}-{each}.tar.gz" in self.files for each in releases
            }
            rows = [{"version": each, "has_docs": found} for each, found in has_docs.items()]
            listed.append({"name": name, "releases": rows})
            self.files[f"/api{self.prefix}/packages/{name}"] = json.dumps(listed[-1]).encode()
        self.files[f"/api{self.prefix}/packages"] = json.dumps(listed).encode()
        for path, payload in payloads.items():
            self.files[f"{self.prefix}/{path}"] = (
                self.chain.seal(path, payload, envelope.sign(payload, self.key))
                if self.chain
                else envelope.seal(payload, self.key)
            )
        return self

    def write(self, folder):
        for path, body in self.files.items():
            if not path.startswith("/api/"):
                (folder / path[1:]).parent.mkdir(parents=True, exist_ok=True)
                (folder / path[1:]).write_bytes(body)
        return folder

    def count(self, part):
        return sum(count for path, count in self.requests.items() if part in path)

    def respond(self, path, authorization):
        with self._lock:
            self.requests[path] += 1
            if self.limit and path.endswith("/owners"):
                if self._allowed == self.limit:
                    self._allowed, self._blocked_until = 0, int(time.time()) + 1
                elif time.time() >= self._blocked_until:
                    self._allowed += 1
                if not self._allowed:
                    self.limited += 1
                    return 429, {"X-RateLimit-Reset": self._blocked_until}, b"{}"
        if self.tokens is not None and path.startswith(f"{self.prefix}/"):
            if authorization not in [f"Bearer {each}" for each in self.tokens]:
                return 401, {}, b""
        elif self.secret not in (None, authorization) and path != "/public_key":
            return self.refusal, {}, b""
        if self.chain and (key_list := self.chain.key_list(path)):
            return 200, {}, key_list
        if path in self.statuses or path not in self.files:
            quote = {"X-Hex-Message": f"refused {authorization}"} if self.quotes_credential else {}
            return self.statuses.get(path, 404), quote, b""
        if path.endswith("/owners"):  # like a proxy that ignores Accept-Encoding
            return 200, {"Content-Encoding": "gzip"}, gzip.compress(self.files[path])
        if self.chain and purpose_of(path.removeprefix(self.prefix)):
            payload = envelope.read_unverified(self.files[path], size_max=1 << 26)
            return 200, {HEADER: self.chain.header(payload)}, self.files[path]
        return 200, {}, self.files[path]

    def exchange(self, path, form):
        with self._lock:
            self.requests[path] += 1
        if self.exchange_replies:
            return self.exchange_replies.pop(0)
        if path != "/api/oauth/token" or path in self.statuses or self.tokens is None:
            return self.statuses.get(path, 404), {}, b""
        expected = {"client_secret": self.secret, "scope": f"repository:{self.name}"}
        if form | expected | {"grant_type": "client_credentials"} != form:
            return 401, {}, b'{"error": "invalid_client"}'
        self.tokens.append(token := f"token-{self.requests[path]}")
        return 200, {}, json.dumps({"access_token": token, "expires_in": 1800}).encode()

    @contextmanager
    def serve(self):
        """Yield the URL."""
        source = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                path = unquote(self.path.partition("?")[0])
                self.reply(*source.respond(path, self.headers.get("Authorization")))

            def do_POST(self):
                form = parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode())
                self.reply(*source.exchange(self.path, dict(form)))

            def reply(self, status, headers, body):
                self.send_response(status)
                for name, value in (headers | {"Content-Length": len(body)}).items():
                    self.send_header(name, str(value))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            thread = threading.Thread(target=server.serve_forever, args=(0.01,))
            thread.start()
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                server.shutdown()
                thread.join()
