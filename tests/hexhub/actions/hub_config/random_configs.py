"""Generates random hub configurations."""

from __future__ import annotations

import random
from typing import Any

from hexhub.formats.network import webhooks_signature

ROLES = ("read", "write", "admin")
RULES = (
    "advisory high",
    "allow jason ~> 1.0",
    "cooldown 36h",
    "deny oak",
    "deny oak < 2.0.0",
    "licence allow MIT of mongo_*",
    "licence deny AGPL-*",
    "retired",
)
CHAT = "https://hooks.slack.com/services/T0/B0/abcdef"


class Choices:
    """A random configuration in the export's format, in which each section is optional."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)

    def some(self, parts: dict[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in parts.items() if value and self.yes()}

    def yes(self) -> bool:
        return self._random.random() < 0.5

    def one(self, *of: Any) -> Any:
        return self._random.choice(of)

    def few(self, of: tuple[str, ...]) -> list[str]:
        return [each for each in of if self.yes()]

    def hook(self) -> dict[str, Any]:
        key = webhooks_signature.encode_secret(bytes([self.one(1, 2)]) * 24)
        return {
            "url": self.one({"env": "CHAT", "value": CHAT}, "https://ci.example.org/hex"),
            **self.some({"events": ["release.*"]}),
            **self.some({"secret": {"file": "ci.secret", "value": key}}),
            **({"active": False} if self.yes() else {}),
        }

    def publishers(self) -> dict[str, Any]:
        job = {"claims": {"repository": "acme/core"}, "workflow": self.one("ci.yml", "go.yml")}
        return {"core": [job]}

    def protections(self) -> dict[str, Any]:
        policy = self.one({"only": "none"}, {"keep": 2, "keep_days": 9, "only": "all"})
        return self.some(
            {
                "trusted_only": True,
                "approvals": 1,
                "secret_scan_ignore": ["a/*"],
                "retention": policy,
            }
        )

    def repository(self) -> dict[str, Any]:
        return self.some(
            {
                "quota": {"packages": self.one(5, 6)},
                "rules": self.few(RULES),
                "publishers": self.publishers(),
                "packages": self.some({"core": self.protections()}),
                "hooks": {name: self.hook() for name in self.few(("chat", "ci"))},
            }
        )

    def hub(self) -> dict[str, Any]:
        people = self.few(("joan", "sam@example.org", "tomas"))
        acme = {
            "members": {"mara": "admin"} | {who: self.one(*ROLES) for who in people},
            "seats": self.one(8, 9),
            **self.repository(),
            **self.some(
                {
                    "accepted_advisories": [
                        {
                            "advisory": "CVE-2026-1234",
                            **self.some({"project": "shop"}),
                            "reason": "Not reachable",
                            "expires_on": self.one("2020-01-01", "2099-01-01"),
                        }
                    ],
                    "policies": {"strict": {"description": self.one("Für alle 😀", "no")}},
                    "publishing": self.some({"secret_scan": "off", "approvals": 1}),
                    "retention": {"keep": self.one(3, 4), "keep_days": 90, "only": "all"},
                }
            ),
        }
        url = self.one("https://one.example.org", "https://two.example.org")
        return {
            "organizations": {"acme": acme},
            **self.repository(),
            **self.some(
                {
                    "issuers": {"forge": {"url": url, "kind": "forgejo"}},
                    "groups": {"staff": [self.one("acme:read", "acme:write")]},
                    "reserved_names": self.few(("acme_*", "team_*")),
                    "notice": {"text": self.one("Soon", "Later")},
                }
            ),
        }


def without_secrets(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    return {name: without_secrets(part) for name, part in value.items() if name != "value"}


def without_authority(value: Any) -> Any:
    """Omit the publishers' default owners and grantors, which an export adds."""
    if isinstance(value, list):
        return list(map(without_authority, value))
    if not isinstance(value, dict):
        return value
    added = ("owner", "grantors", "ignore_sso_block")
    return {name: without_authority(part) for name, part in value.items() if name not in added}
