"""The tools: what each takes, and how answers are bounded and marked."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any

from hexhub.errors import HubError, Unauthenticated
from hexhub.formats import mcp
from hexhub.formats.mcp import Refused
from hexhub.http.call import Call
from hexhub.sites.mcp import docs, marks, packages
from hexhub.sites.mcp.marks import ANSWER_MAX

Work = Callable[[Call, Mapping[str, str]], Awaitable[str]]


@dataclass(frozen=True, slots=True)
class Tool:
    """`takes` are its parameters, all texts; those in `needs` have to be there."""

    title: str
    description: str
    takes: Mapping[str, str]
    needs: tuple[str, ...]
    work: Work
    quotes_packages: bool = True
    """Whether results can contain text written by package authors."""


PACKAGE = "The name, such as `jason`, or `acme/core` for a private package."
VERSION = "Such as 1.4.1; the newest allowed one where it is left out."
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
        "What a package is, which versions may be used here, who maintains it, its advisories. Ask "
        "this before you write a dependency into mix.exs, rebar.config or gleam.toml.",
        {"package": PACKAGE, "version": "Only this one."},
        ("package",),
        packages.describe,
    ),
    "search_docs": Tool(
        "Search documentation",
        "Find modules, functions and guides in the documentation of all packages, or of one.",
        {"query": "Words or the name of a function.", "package": "Only in this package."},
        ("query",),
        docs.search,
    ),
    "read_docs": Tool(
        "Read documentation",
        "A page of a package's documentation, or one function of it, for the version asked for.",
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
        "Whether a release may be used here, and which rule decides.",
        {"package": PACKAGE, "version": "Such as 1.4.5."},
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
        "What is wrong with the releases in a mix.lock, rebar.lock or manifest.toml, and which "
        "versions to update to.",
        {"lock": "The text of the file."},
        ("lock",),
        packages.check_lock,
    ),
}
CURSOR = "Where to go on, as the end of the last answer says."


def listed() -> list[dict[str, Any]]:
    """The tools as clients read them."""
    return [
        {
            "name": name,
            "title": tool.title,
            "description": tool.description,
            "inputSchema": {
                "type": "object",
                "properties": {
                    each: {"type": "string", "description": text}
                    for each, text in {**tool.takes, "cursor": CURSOR}.items()
                },
                "required": list(tool.needs),
            },
            "annotations": {"readOnlyHint": True, "openWorldHint": False},
        }
        for name, tool in TOOLS.items()
    ]


async def call(call: Call, name: object, arguments: object) -> dict[str, Any]:
    """The result of a tool. What goes wrong in it is a text that an assistant can act on.

    Raises Refused for a tool that does not exist.
    """
    tool = TOOLS.get(name) if isinstance(name, str) else None
    if tool is None:
        raise Refused(mcp.INVALID_PARAMS, f"there is no tool {str(name)[:60]}")
    given = arguments if isinstance(arguments, dict) else {}
    known = {**tool.takes, "cursor": ""}
    values = {
        each: str(value).strip()
        for each, value in given.items()
        if each in known and isinstance(value, str | int | float) and str(value).strip()
    }
    if unknown := [str(each)[:60] for each, value in given.items() if each not in known and value]:
        return _text(f"{name} takes no {unknown[0]}, but {', '.join(known)}", wrong=True)
    if missing := [each for each in tool.needs if each not in values]:
        return _text(f"{missing[0]} is missing: {tool.takes[missing[0]]}", wrong=True)
    try:
        text = await tool.work(call, values)
    except Unauthenticated:
        raise
    except HubError as error:
        return _text(str(error) or "this is not possible", wrong=True)
    part = _part(text, values.get("cursor", ""))
    # Marked here, so that no tool and no page after a cursor can omit the notice.
    return _text(f"{marks.FROM_PACKAGES}\n{part}" if tool.quotes_packages else part)


def _part(text: str, cursor: str) -> str:
    """What fits an answer, from a cursor on, cut at the end of a line."""
    data = text.encode()
    start = marks.start(cursor)
    rest = data[start:]
    if len(rest) <= ANSWER_MAX:
        return rest.decode("utf-8", "ignore")
    cut = rest.rfind(b"\n", ANSWER_MAX // 2, ANSWER_MAX) + 1 or ANSWER_MAX
    while rest[cut : cut + 1] and rest[cut] & 0xC0 == 0x80:  # not within a character
        cut -= 1
    shown = rest[:cut].decode("utf-8", "ignore")
    return f"{shown}\n[More follows: ask again with cursor {start + cut}]"


def _text(text: str, *, wrong: bool = False) -> dict[str, Any]:
    return {"content": [{"type": "text", "text": text}], "isError": wrong}
