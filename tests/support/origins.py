"""A loopback server that stands in for a forge: smart HTTP Git, files and redirects."""

import os
import subprocess
import threading
from collections import Counter
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.support.git import git

IDENTITY = ("-c", "user.name=Author", "-c", "user.email=author@example.org")


class Repository:
    """A working tree, which the origin serves as OWNER/NAME and OWNER/NAME.git."""

    def __init__(self, folder):
        self.folder = folder
        folder.mkdir(parents=True)
        self.git("init", "--initial-branch=trunk")

    def git(self, *arguments):
        return git(self.folder, *IDENTITY, *arguments)

    def add_submodule(self, url, commit):
        self.git("config", "-f", ".gitmodules", "submodule.a.b.path", "vendor/a b")
        self.git("config", "-f", ".gitmodules", "submodule.a.b.url", url)
        self.git("add", ".gitmodules")
        self.git("update-index", "--add", "--cacheinfo", f"160000,{commit},vendor/a b")
        self.git("commit", "--message=Add a submodule")
        return self.git("rev-parse", "HEAD")

    def commit(self, files, *options, tag=None):
        for name, content in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content)
        self.git("add", "--all")
        self.git("commit", "--message=Change", *options)
        if tag:
            self.git("tag", "--force", "--annotate", "--message=Release", tag)
        return self.git("rev-parse", "HEAD")


class Origin:
    def __init__(self, folder):
        self.folder = folder
        self.files, self.redirects, self.statuses = {}, {}, {}
        """By path. A status applies to every path that starts with its key."""
        self.private = ()
        """The path prefixes that require credentials."""
        self.requests, self.headers = Counter(), []
        self.url = self.host = ""

    def repository(self, name):
        return Repository(self.folder / name)

    def respond(self, request):
        path, _, query = request.path.partition("?")
        self.requests[path] += 1
        self.headers.append(dict(request.headers))
        body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        for prefix, status in self.statuses.items():
            if path.startswith(prefix):
                return status, {}, b""
        if path.startswith(self.private) and "Authorization" not in request.headers:
            return 401, {"WWW-Authenticate": 'Basic realm="origin"'}, b""
        if path in self.redirects:
            return 302, {"Location": self.redirects[path]}, b""
        if path in self.files:
            kind = "text/html" if path.endswith(".html") else "application/octet-stream"
            return 200, {"Content-Type": kind}, self.files[path]
        _, owner, name, *rest = [*path.split("/"), ""]
        folder = self.folder / owner / name.removesuffix(".git") / ".git"
        action = "/".join(filter(None, rest))
        if action not in ("info/refs", "git-upload-pack") or not folder.exists():
            return 404, {}, b""
        environment = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": str(folder),
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": request.headers.get("Git-Protocol", ""),
            "REQUEST_METHOD": request.command,
            "PATH_INFO": f"/{action}",
            "QUERY_STRING": query,
            "CONTENT_TYPE": request.headers.get("Content-Type", ""),
            "HTTP_CONTENT_ENCODING": request.headers.get("Content-Encoding", ""),
        }
        command = ["git", "http-backend"]
        done = subprocess.run(
            command, input=body, env=environment, capture_output=True, check=False
        )
        head, _, output = done.stdout.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
        return int(headers.pop("Status", "200")[:3]), headers, output

    @contextmanager
    def serve(self):
        origin = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                status, headers, body = origin.respond(self)
                try:
                    self.send_response(status)
                    for name, value in (headers | {"Content-Length": len(body)}).items():
                        self.send_header(name, str(value))
                    self.end_headers()
                    self.wfile.write(body)
                except ConnectionError:
                    pass  # the hub stops reading at its size limit

            do_POST = do_GET

            def log_message(self, *_):
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            thread = threading.Thread(target=server.serve_forever, args=(0.01,))
            thread.start()
            self.host = f"127.0.0.1:{server.server_port}"
            self.url = f"http://{self.host}"
            try:
                yield self
            finally:
                server.shutdown()
                thread.join()
