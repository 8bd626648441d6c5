"""Assembles `hexhub-setup`, the escript that configures mix and rebar3, from the files here.

The `.erl` files are its sections. It stays interpreted, which starts faster and needs no compiler,
so they cannot use `fun name/1`. The other files are appended as comments, and the script runs
them, or copies them into the profile or a project.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cache
from importlib.resources import files
from textwrap import indent

from hexhub.domain.auth import oauth_clients
from hexhub.formats.git import git_names

SECTIONS = (
    *("main", "hub", "http", "profile", "machine", "authorities", "project", "repository"),
    *("project_checks", "edits", "conversion", "removal", "fetch_check", "mix_check", "tools"),
    *("programs", "old_setup", "common"),
)
NEWEST_HEX, NEWEST_REBAR3 = "2.8.0", "3.28.1"
"""The newest clients that are known to accept the hub's RSA key for `hexpm`."""
COMMANDS = frozenset({"setup", "login", "status", "run", "logout", "undo", "help"})
"""The commands that could also be the name of an organization."""
MIX_SELECTOR = "selector.exs"
"""The block at the end of `mix.exs`. Published packages contain it, and can never be corrected.

- In a dependency, it evaluates only its first two conditions. Mix replaces the `deps_path` of a
  dependency, and of a package that it installs, with an absolute path. `deps_app_path` identifies
  a dependency whose own `deps_path` is that same path, from Elixir 1.15.
- `project/0` is called last, because `Mix.install` has no project module, and can load the copy in
  an umbrella's configuration.
- Dependabot's parser runs `mix run` before it configures Hex. It also fetches any file whose name
  is a literal argument of `Code.eval_file`.
- `mix new` loads the umbrella, and omits the child's `config_path` after an error.
- Nix and Gleam compile a package as the top project, with `--no-deps-check`. `hex_metadata.config`
  cannot identify that: Gleam does not write it, and a fork that is copied from `deps` has it.
- A command that needs no profile may be an alias that fetches, so Hex is offline for it.
"""
REBAR3_SELECTOR = "selector.script"
EMBEDDED = (
    *("select.script", "select.exs", "rebar.config.script", "cacerts.script"),
    *("config_path.exs", "mix_edits.exs", "project_dependencies.exs", "fetch_check.exs"),
    *(MIX_SELECTOR, REBAR3_SELECTOR),
)
STRAY_VARIABLES = (
    *("HEX_MIRROR", "HEX_MIRROR_URL", "HEX_TRUSTED_MIRROR", "HEX_TRUSTED_MIRROR_URL"),
    *("HEX_REPOS_KEY", "HEX_API", "HEX_UNSAFE_REGISTRY", "HEX_NO_VERIFY_REPO_ORIGIN"),
)
"""These redirect a request, replace its credential, or turn off signature verification."""
READING_TASKS = (
    "^(?!.*hex[.](publish|retire))(do )?"
    "hex[.](info|search|docs|package|outdated|user whoami|owner (list|packages))"
)
"""Matches the arguments with which mix only reads the API, and so receives a laptop's key."""


def profile_name(url: str) -> str:
    """Return the name of a hub's directory in `~/.hexhub`. Committed selectors contain it."""
    return re.sub(r"[^a-z0-9.-]", "_", url.partition("://")[2].lower())


def render(
    url: str, public_key: str, client_url: str | None = None, alternate_urls: Sequence[str] = ()
) -> str:
    """Return the script for a hub. Its profile sends requests to `client_url`, if given.

    The profile also serves projects that name one of `alternate_urls`, such as a former host name.
    """
    sections = [render_file(f"{name}.erl", url, client_url, alternate_urls) for name in SECTIONS]
    embedded = [
        f"%%% FILE {name}\n"
        + indent(render_file(name, url, client_url, alternate_urls), "%| ", lambda _: True)
        for name in EMBEDDED
    ]
    return "\n".join([*sections, *embedded, "%%% END\n"]).replace("@PUBLIC_KEY@", public_key)


def render_file(
    name: str, url: str, client_url: str | None = None, alternate_urls: Sequence[str] = ()
) -> str:
    """Return one source file with a hub's values."""
    urls = dict.fromkeys([url, client_url or url, *alternate_urls])
    values = {
        "URL": _escape(client_url or url),
        "PUBLIC_URL": _escape(url),
        "NAME": profile_name(url),
        "URLS": _escape(" ".join(urls)),
        "NAMES": " ".join(dict.fromkeys(map(profile_name, urls))),
        "NEWEST_HEX": NEWEST_HEX,
        "NEWEST_REBAR3": NEWEST_REBAR3,
        "READING_TASKS": READING_TASKS,
        "CLIENT_ID": oauth_clients.SETUP.client_id,
        "GIT_LOGIN": git_names.NETRC_LOGIN,
        "STRAY_VARIABLES": " ".join(STRAY_VARIABLES),
    }
    return re.sub(r"@([A-Z0-9_]+)@", lambda match: values.get(match[1], match[0]), _read(name))


def _escape(text: str) -> str:
    return re.sub(r'["\\]', r"\\\g<0>", text)


@cache
def _read(name: str) -> str:
    return (files(__name__) / name).read_text("utf-8")
