"""MCP tool definitions, argument validation and result pagination."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any

from hexhub.errors import HubError, Unauthenticated
from hexhub.formats.network import mcp
from hexhub.formats.network.mcp import ProtocolError
from hexhub.http.call import Call
from hexhub.sites.mcp import docs, packages, results
from hexhub.sites.mcp.results import RESULT_SIZE_MAX

Work = Callable[[Call, Mapping[str, str]], Awaitable[str]]


@dataclass(frozen=True, slots=True)
class Tool:
    """A tool. `takes` describes its parameters, and `needs` lists the required ones."""

    title: str
    description: str
    takes: Mapping[str, str]
    needs: tuple[str, ...]
    work: Work
    quotes_packages: bool = True
    """Whether results can contain text written by package authors."""
    lists: tuple[str, ...] = ()
    """The parameters that are lists instead of strings. `work` receives them joined by commas."""


PACKAGE = "The name, such as `jason`, or `acme/core` for a private package."
VERSION = "A version, such as 1.4.1. Defaults to the latest version with documentation."
TOOLS: Mapping[str, Tool] = {
    "search_packages": Tool(
        "Search packages",
        "Find packages by name or description, private ones included.",
        {"query": "Words, or a name with * at either end."},
        ("query",),
        packages.search,
    ),
    "package": Tool(
        "Package",
        "Get a package's description, allowed versions, maintainers and advisories. Call this "
        "before you add a dependency to mix.exs, rebar.config or gleam.toml.",
        {"package": PACKAGE, "version": "Limit the result to this version."},
        ("package",),
        packages.describe,
    ),
    "search_docs": Tool(
        "Search documentation",
        "Find modules, functions and guides in the documentation of all packages, or of some. "
        "Name a public package to include it even if the hub has not cached its documentation.",
        {
            "query": "Words or the name of a function.",
            "package": "Search only this package.",
            "packages": "Search only these packages, such as a project's dependencies: `jason`, "
            "`ecto:3.12.0` or `acme/core`. Results name the version that was searched.",
        },
        ("query",),
        docs.search,
        lists=("packages",),
    ),
    "read_docs": Tool(
        "Read documentation",
        "Read a documentation page or a single function for a package version.",
        {
            "package": PACKAGE,
            "page": "A module, a page from search_docs, or a function, callback or type: "
            "`Module.name/2`, `module:name/2` or `gleam/module.name`. Omit the arity for all "
            "arities. Defaults to the overview.",
            "version": VERSION,
        },
        ("package",),
        docs.read,
    ),
    "explain": Tool(
        "Explain a refusal",
        "Check whether a release is allowed, and which rule applies.",
        {"package": PACKAGE, "version": "A version, such as 1.4.5."},
        ("package", "version"),
        packages.explain,
        quotes_packages=False,
    ),
    "changes": Tool(
        "Changes between versions",
        "The changelog between two versions, and which files differ.",
        {"package": PACKAGE, "from": "The older version.", "to": "The newer version."},
        ("package", "from", "to"),
        packages.changes,
    ),
    "check_lock": Tool(
        "Check a lock file",
        "Check the releases in a mix.lock, rebar.lock or manifest.toml for problems, and suggest "
        "versions to update to.",
        {"lock": "The contents of the lock file."},
        ("lock",),
        packages.check_lock,
    ),
}
CURSOR = "The pagination cursor from the end of the previous result."
STRING: Mapping[str, Any] = {"type": "string"}
LIST: Mapping[str, Any] = {"type": "array", "items": STRING}


def list_tools() -> list[dict[str, Any]]:
    """Return the tool definitions for `tools/list`."""
    return [
        {
            "name": name,
            "title": tool.title,
            "description": tool.description,
            "inputSchema": {
                "type": "object",
                "properties": {
                    each: {**(LIST if each in tool.lists else STRING), "description": text}
                    for each, text in {**tool.takes, "cursor": CURSOR}.items()
                },
                "required": list(tool.needs),
            },
            "annotations": {"readOnlyHint": True, "openWorldHint": False},
        }
        for name, tool in TOOLS.items()
    ]


async def call(call: Call, name: object, arguments: object) -> dict[str, Any]:
    """Run a tool. Its failures are returned as text that an assistant can act on.

    Raises ProtocolError for a tool that does not exist.
    """
    tool = TOOLS.get(name) if isinstance(name, str) else None
    if tool is None:
        raise ProtocolError(mcp.INVALID_PARAMS, f"there is no tool {str(name)[:60]}")
    given = dict(arguments) if isinstance(arguments, dict) else {}
    for each in tool.lists:
        value = given.get(each)
        if isinstance(value, list) and all(isinstance(item, str) for item in value):
            given[each] = ",".join(value)
        elif value and not isinstance(value, str):
            return _text(f"{each} must be a list of strings: {tool.takes[each]}", is_error=True)
    known = {**tool.takes, "cursor": ""}
    values = {
        each: str(value).strip()
        for each, value in given.items()
        if each in known and isinstance(value, str | int | float) and str(value).strip()
    }
    if unknown := [str(each)[:60] for each, value in given.items() if each not in known and value]:
        return _text(f"{name} has no parameter {unknown[0]}; use {', '.join(known)}", is_error=True)
    if missing := [each for each in tool.needs if each not in values]:
        return _text(f"{missing[0]} is missing: {tool.takes[missing[0]]}", is_error=True)
    try:
        text = await tool.work(call, values)
    except Unauthenticated:
        raise
    except HubError as error:
        return _text(str(error) or "the tool call failed", is_error=True)
    part = _paginate(text, values.get("cursor", ""))
    # Marked here, so that no tool and no page after a cursor can omit the notice.
    return _text(f"{results.FROM_PACKAGES}\n{part}" if tool.quotes_packages else part)


def _paginate(text: str, cursor: str) -> str:
    """Return one page of text from the cursor, cut at a line break."""
    data = text.encode()
    start = results.cursor_offset(cursor)
    rest = data[start:]
    if len(rest) <= RESULT_SIZE_MAX:
        return rest.decode("utf-8", "ignore")
    cut = rest.rfind(b"\n", RESULT_SIZE_MAX // 2, RESULT_SIZE_MAX) + 1 or RESULT_SIZE_MAX
    while rest[cut : cut + 1] and rest[cut] & 0xC0 == 0x80:  # not within a character
        cut -= 1
    shown = rest[:cut].decode("utf-8", "ignore")
    return f"{shown}\n[More follows: call again with cursor {start + cut}]"


def _text(text: str, *, is_error: bool = False) -> dict[str, Any]:
    return {"content": [{"type": "text", "text": text}], "isError": is_error}
