"""The operations that `bench.scale.growth` measures, in the order in which they run."""

from __future__ import annotations

import http.client
import json
import re
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from bench.support.nodes import BenchNode
from hexhub.domain.core.audit import PER_PAGE
from hexhub.runtime.local import control_socket
from hexhub.services.usage import download_totals
from tests.support import aged_hub as aged
from tests.support.aged_hub import EMPTY_ORG, LARGE_ORG, OLD_PACKAGE, POPULAR_PACKAGE

CONSTANT, LINEAR = 2, 12
"""The most that the CPU time may grow from the small hub to the large one."""
TIMEOUT_S = 300
REASON = {"reason": "Published by mistake"}


class Client:
    """Sends the administrator's requests to an aged hub. Raises OSError if one fails."""

    def __init__(self, node: BenchNode, size: aged.Size, audit_records: int) -> None:
        self.node, self.size = node, size
        self.audit_records = audit_records
        """How many records the large organization's audit log has."""
        self.folder = Path(node.environment["DATA_DIR"])
        self.numbers = count()
        self._cookie = ""
        form = self.page("/login")
        fields = {"username": aged.ADMIN, "password": aged.PASSWORD}
        fields["csrf"] = re.findall(r'name="csrf" value="([^"]+)"', form)[0]
        headers = {"Cookie": self._cookie, "Content-Type": "application/x-www-form-urlencoded"}
        self._send("POST", "/login", urlencode(fields).encode(), headers, 303)

    def _send(
        self, method: str, path: str, body: bytes | None, headers: Mapping[str, str], *also: int
    ) -> bytes:
        connection = http.client.HTTPConnection("127.0.0.1", self.node.port, timeout=TIMEOUT_S)
        with closing(connection):
            connection.request(method, path, body, {"User-Agent": "bench", **headers})
            response = connection.getresponse()
            data = response.read()
        if response.status >= 300 and response.status not in also:
            raise OSError(f"{method} {path} returned {response.status}: {data[:200]!r}")
        cookies = (each.partition(";")[0] for each in response.headers.get_all("Set-Cookie", []))
        self._cookie = "; ".join(cookies) or self._cookie
        return data

    def page(self, path: str, expected: str = "") -> str:
        """Open a page in the browser. It must contain `expected`."""
        text = self._send("GET", path, None, {"Cookie": self._cookie, "Accept": "text/html"})
        if expected.encode() not in text:
            raise OSError(f"{path} does not contain {expected}")
        return text.decode()

    def api(self, method: str, path: str, body: object = None) -> bytes:
        """Send a request with an API key. A body that is not bytes is sent as JSON."""
        headers = {"Authorization": aged.secret_of(aged.ADMIN), "Accept": "*/*"}
        if body is None or isinstance(body, bytes):
            return self._send(method, path, body, headers)
        headers["Content-Type"] = "application/json"
        return self._send(method, path, json.dumps(body).encode(), headers)

    def operator(self, method: str, path: str, body: Mapping[str, object] | None = None) -> Any:
        status, value = control_socket.request(self.folder, method, path, body, timeout_s=TIMEOUT_S)
        if status >= 300:
            raise OSError(f"{method} {path} returned {status}: {value}")
        return value

    def file(self, value: object) -> str:
        """Write a command's JSON or YAML input, and return its path."""
        path = self.folder.with_name("input.json")
        path.write_text(json.dumps(value))
        return str(path)


Action = Callable[[Client], object]


@dataclass(frozen=True)
class Row:
    subject: str
    name: str
    limit: int
    run: Action
    before: Action = lambda client: None
    """Runs before each run, and is not measured."""
    runs: int = 1
    """The row reports the median CPU time and the longest stall of all runs."""
    background_s: float = 0.0
    """Also measure the background work, until the node has been idle for this long."""

    @property
    def title(self) -> str:
        return f"{self.subject}: {self.name}"


def publish(client: Client, name: str = OLD_PACKAGE) -> None:
    """Publish the next release with its docs, as CI does."""
    version, prefix = f"2.0.{next(client.numbers)}", f"/api/repos/{LARGE_ORG}"
    client.api("POST", f"{prefix}/publish", aged.package(name, version))
    docs = aged.docs_archive(version)
    client.api("POST", f"{prefix}/packages/{name}/releases/{version}/docs", docs)


def publish_five(client: Client) -> None:
    for _ in range(5):
        publish(client)


def fetch_registry(client: Client) -> None:
    client.api("GET", f"/repos/{LARGE_ORG}/packages/{OLD_PACKAGE}")


def add_advisories(client: Client) -> None:
    name = f"{LARGE_ORG}/{OLD_PACKAGE}"
    entries = [aged.advisory(f"CORE-{n}", name, aged.version(10 * n + 5)) for n in range(10)]
    client.operator("POST", "/advisories", {"advisories": entries})
    publish(client)


def read_docs(client: Client) -> None:
    for file in aged.DOCS_FILES:
        client.api("GET", f"/repos/{LARGE_ORG}/docs/{OLD_PACKAGE}/{file}")


def show(name: str) -> Action:
    return lambda client: client.page(f"/packages/{LARGE_ORG}/{name}", name)


def move(name: str) -> Action:
    path = f"/repos/{LARGE_ORG}/packages/{name}/move"
    return lambda client: client.operator("POST", path, {"to": EMPTY_ORG})


def remove(name: str) -> Action:
    path = f"/repos/{LARGE_ORG}/packages/{name}/remove"
    return lambda client: client.operator("POST", path, REASON)


def change_next_user(action: str) -> Action:
    return lambda client: client.operator(
        "POST", f"/users/{aged.member(next(client.numbers))}/{action}"
    )


def apply_members(organization: str, suffix: str) -> Action:
    def apply(client: Client) -> None:
        # `change_next_user` deletes some of the first members.
        numbers = range(client.size.members // 5, client.size.members)
        members = {aged.member(number) + suffix: "read" for number in numbers}
        file = {"organizations": {organization: {"members": members | {aged.ADMIN: "admin"}}}}
        client.node.run("apply", "--file", client.file(file))

    return apply


def upload_lock(client: Client) -> None:
    number = next(client.numbers)
    path = f"/api/orgs/{LARGE_ORG}/projects/new_{number}/lock"
    client.api("PUT", path, aged.lock_file(aged.version(client.size.releases - 1)))


def read_last_audit_page(client: Client) -> None:
    path = f"/api/orgs/{LARGE_ORG}/audit-logs?page={client.audit_records // PER_PAGE}"
    if len(json.loads(client.api("GET", path))) != PER_PAGE:
        raise OSError(f"{path} is not a full page")


def import_advisories(client: Client) -> None:
    entries = [aged.advisory(f"NEW-{n}", f"library_{n}") for n in range(client.size.advisories)]
    client.node.run("advisory", "import", client.file(entries))


def expire_releases(client: Client) -> None:
    path = f"/retention/{LARGE_ORG}"
    client.operator("PUT", f"{path}?package={OLD_PACKAGE}", {"keep": 20, "only": "all"})
    client.operator("POST", f"{path}/run?package={OLD_PACKAGE}")


def map_contractors(client: Client) -> None:
    client.operator(
        "POST", "/sso/groups", {"group": aged.CONTRACTORS, "right": f"{LARGE_ORG}:write"}
    )


RELEASES = "500 / 5,000 releases"
DOWNLOADS = "7,300 / 73,000 download rows"
MEMBERS = "500 / 5,000 members, 2,000 / 20,000 job keys"
TOKENS = "2,000 / 4,000 tokens of one user"
PROJECTS = "100 / 1,000 projects"
AUDIT = "20,000 / 200,000 audit records"
OTHER = "Other"
RECHECK_S = 2.5
"""Longer than the delay of project checks and of audit chaining."""
TOTALS_S = download_totals.DEBOUNCE_S + 0.5
"""Longer than the delay before the totals of moved downloads are rebuilt."""

READ_RUNS = 101
"""For reads of a few milliseconds. Seven would all fall into one slow phase of a shared CPU."""

BACKLOG = Row(
    OTHER,
    "Publish, 2,000 / 20,000 undelivered webhook events",
    CONSTANT,
    lambda client: publish(client, aged.service(0)),
    runs=7,
)
"""The only row that runs with the webhook."""

COPIES: tuple[tuple[Row, ...], ...] = (
    (
        BACKLOG,
        Row(
            AUDIT,
            "Audit page",
            CONSTANT,
            lambda c: c.page("/admin/audit", "key.generate"),
            runs=READ_RUNS,
        ),
        Row(AUDIT, "Last API page", CONSTANT, read_last_audit_page, runs=READ_RUNS),
        Row(AUDIT, "Export", LINEAR, lambda c: c.node.run("audit", "export")),
        Row(
            RELEASES,
            "Five publishes, with indexing",
            CONSTANT,
            publish_five,
            background_s=RECHECK_S,
        ),
        Row(RELEASES, "First registry fetch", LINEAR, fetch_registry, publish, runs=3),
        Row(RELEASES, "Package page", CONSTANT, show(OLD_PACKAGE), publish, runs=5),
        Row(
            RELEASES,
            "Search after a publish",
            CONSTANT,
            lambda c: c.page(f"/packages?search={OLD_PACKAGE}", f"The {OLD_PACKAGE}"),
            publish,
            runs=5,
        ),
        Row(RELEASES, "Ten docs files", CONSTANT, read_docs, publish, runs=5),
        Row(
            RELEASES,
            "First registry fetch, ten advisories",
            LINEAR,
            fetch_registry,
            add_advisories,
            runs=3,
        ),
        Row(DOWNLOADS, "Package page", CONSTANT, show(POPULAR_PACKAGE), runs=READ_RUNS),
        Row(PROJECTS, "Upload a lock file", CONSTANT, upload_lock, runs=5),
        Row(
            PROJECTS,
            "Recheck all",
            LINEAR,
            lambda c: c.operator("POST", "/rules", {"kind": "deny", "pattern": "left_pad"}),
            background_s=RECHECK_S,
        ),
        Row(
            MEMBERS,
            "Members page",
            CONSTANT,
            lambda c: c.page(f"/orgs/{LARGE_ORG}?show=members", aged.BUSY),
            runs=READ_RUNS,
        ),
        Row(MEMBERS, "Export hub.yaml", LINEAR, lambda c: c.node.run("export")),
        Row(MEMBERS, "Suspend a user", CONSTANT, change_next_user("suspend"), runs=7),
        Row(MEMBERS, "Delete a user", CONSTANT, change_next_user("delete"), runs=7),
        Row(
            MEMBERS,
            "Unmap 100 users",
            CONSTANT,
            lambda c: c.operator("POST", "/sso/groups/remove", {"group": aged.CONTRACTORS}),
            map_contractors,
            runs=3,
        ),
        Row(
            MEMBERS,
            "Remove an issuer (10 / 100 publishers)",
            LINEAR,
            lambda c: c.operator("DELETE", f"/issuers/{aged.CI_ISSUER}"),
        ),
        Row(
            TOKENS, "Suspend", CONSTANT, lambda c: c.operator("POST", f"/users/{aged.BUSY}/suspend")
        ),
        Row(OTHER, "Import 500 / 5,000 advisories", LINEAR, import_advisories),
        Row(
            PROJECTS,
            "Retention (500 / 5,000 releases)",
            LINEAR,
            expire_releases,
            background_s=RECHECK_S,
        ),
        Row(DOWNLOADS, "Remove", LINEAR, remove(POPULAR_PACKAGE), background_s=RECHECK_S),
        Row(MEMBERS, "Apply members by username", LINEAR, apply_members("by_name", "")),
        Row(
            MEMBERS, "Apply members by address", LINEAR, apply_members("by_address", "@example.org")
        ),
    ),
    (
        Row(
            RELEASES,
            "Retire all",
            LINEAR,
            lambda c: c.api(
                "POST",
                f"/api/repos/{LARGE_ORG}/packages/{OLD_PACKAGE}/retire",
                {"reason": "deprecated", "message": "Replaced"},
            ),
            background_s=RECHECK_S,
        ),
        Row(DOWNLOADS, "Move", LINEAR, move(POPULAR_PACKAGE), background_s=TOTALS_S),
        Row(RELEASES, "Move", LINEAR, move(OLD_PACKAGE), background_s=RECHECK_S),
    ),
    (Row(RELEASES, "Remove", LINEAR, remove(OLD_PACKAGE), background_s=RECHECK_S),),
    (
        Row(
            MEMBERS,
            "Delete the organization",
            LINEAR,
            lambda c: c.operator("POST", f"/orgs/{LARGE_ORG}/remove", REASON),
            background_s=RECHECK_S,
        ),
    ),
)
"""The rows of each tuple share a fresh copy of the hub. No row needs an earlier one."""
SUBJECTS = (RELEASES, DOWNLOADS, MEMBERS, TOKENS, PROJECTS, AUDIT, OTHER)
