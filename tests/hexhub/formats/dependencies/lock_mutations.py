"""Generates mutated lock files."""

from __future__ import annotations

import random
import re

A, B = "ab" * 32, "cd" * 32
MIX = f"""\
%{{
  "jason": {{:hex, :jason, "1.4.1", "{A}", [:mix], [{{:decimal, "~> 1.0 or ~> 2.0", [hex: :decimal, repo: "hexpm", optional: true]}}], "hexpm", "{B}"}},
  "leaf": {{:hex, :leaf_fork, "3.1.4-rc.1+b", "{A}", [:rebar3], [], "acme", "{B}"}},
  "old": {{:hex, :old, "0.1.0", "{A}", [:mix], [], "hexpm"}},
  "older": {{:hex, :"older", "0.1.0"}},
  "patched": {{:git, "https://example.org/patched.git", "0123abc", [branch: "main"]}},
}}
"""
REBAR = f"""\
{{"1.2.0",
[{{<<"bough">>,{{pkg,<<"bough">>,<<"1.1.0">>}},0}},
 {{<<"leaf">>,{{pkg,<<"leaf_fork">>,<<"3.1.4">>}},1}},
 {{<<"patched">>,
  {{git,"https://example.org/patched.git",
       {{ref,"0123abc"}}}},
  0}}]}}.
[
{{pkg_hash,[
 {{<<"bough">>, <<"{A.upper()}">>}},
 {{<<"leaf">>, <<"{A.upper()}">>}}]}},
{{pkg_hash_ext,[
 {{<<"bough">>, <<"{B.upper()}">>}},
 {{<<"leaf">>, <<"{A.upper()}">>}}]}}
].
"""
GLEAM = f"""\
packages = [
  {{ name = "gleam_stdlib", version = "0.40.0", build_tools = ["gleam"], requirements = [], otp_app = "gleam_stdlib", source = "hex", outer_checksum = "{B.upper()}" }},
  {{ name = "local", version = "1.0.0", build_tools = ["gleam"], requirements = [], source = "local", path = "../local" }},
]

[requirements]
gleam_stdlib = {{ version = ">= 0.34.0 and < 2.0.0" }}
"""


def mutations(seed, count):
    """Valid lock files with one or two tokens replaced."""
    chance = random.Random(seed)
    for _ in range(count):
        tokens = re.findall(r"\w+|\W", chance.choice((MIX, REBAR, GLEAM)))
        for _ in range(chance.randint(1, 2)):
            odd = ("", "\0", "é", "{}", "[]", "nil", "9" * 5000, "@", "/")
            tokens[chance.randrange(len(tokens))] = chance.choice(chance.choice((tokens, odd)))
        yield "".join(tokens)
