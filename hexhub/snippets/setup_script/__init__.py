"""Assembles `hexhub-setup`, the escript that configures mix and rebar3, from the files here.

The `.erl` files are its sections. It stays interpreted, which starts faster and needs no compiler,
so they cannot use `fun name/1`. The other files are appended as comments, and the script runs
them, or copies them into the profile or a project.
"""

from __future__ import annotations

import re
from functools import cache
from importlib.resources import files
from textwrap import indent

from hexhub.domain.auth import oauth_clients
from hexhub.formats.git import git_names

SECTIONS = ("main", "hub", "http", "profile", "project", "edits", "tools", "old_setup", "common")
COMMANDS = frozenset({"setup", "login", "status", "run", "logout", "undo", "help"})
"""The commands that could also be the name of an organization."""
MIX_SELECTOR, REBAR3_SELECTOR = "selector.exs", "selector.script"
EMBEDDED = (
    *("select.script", "select.exs", "rebar.config.script", "config_path.exs"),
    *(MIX_SELECTOR, REBAR3_SELECTOR),
)
STRAY_VARIABLES = (
    *("HEX_MIRROR", "HEX_MIRROR_URL", "HEX_TRUSTED_MIRROR", "HEX_TRUSTED_MIRROR_URL"),
    *("HEX_REPOS_KEY", "HEX_API", "HEX_UNSAFE_REGISTRY", "HEX_NO_VERIFY_REPO_ORIGIN"),
)
"""These redirect a request, replace its credential, or turn off signature verification."""


def profile_name(url: str) -> str:
    """Return the name of a hub's directory in `~/.hexhub`. Committed selectors contain it."""
    return re.sub(r"[^a-z0-9.-]", "_", url.partition("://")[2].lower())


def render(url: str, public_key: str, client_url: str | None = None) -> str:
    """Return the script for a hub. Its profile sends requests to `client_url`, if given."""
    sections = [render_file(f"{name}.erl", url, client_url) for name in SECTIONS]
    embedded = [
        f"%%% FILE {name}\n" + indent(render_file(name, url, client_url), "%| ", lambda _: True)
        for name in EMBEDDED
    ]
    return "\n".join([*sections, *embedded, "%%% END\n"]).replace("@PUBLIC_KEY@", public_key)


def render_file(name: str, url: str, client_url: str | None = None) -> str:
    """Return one source file with a hub's values."""
    values = {
        "URL": _escape(client_url or url),
        "PUBLIC_URL": _escape(url),
        "NAME": profile_name(url),
        "CLIENT_ID": oauth_clients.SETUP.client_id,
        "GIT_LOGIN": git_names.NETRC_LOGIN,
        "STRAY_VARIABLES": " ".join(STRAY_VARIABLES),
    }
    return re.sub(r"@([A-Z_]+)@", lambda match: values.get(match[1], match[0]), _read(name))


def _escape(url: str) -> str:
    return re.sub(r'["\\]', r"\\\g<0>", url)


@cache
def _read(name: str) -> str:
    return (files(__name__) / name).read_text("utf-8")
