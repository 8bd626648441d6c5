"""The hub.yaml format: its types, reader and writer.

Scalars are read as text and converted by their declared type, so that a member can be named `no`.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Annotated, Any

import msgspec
from msgspec import inspect

from hexhub.errors import Malformed
from hexhub.formats.configuration import booleans, digit_groups
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.rule_names import REASON_SEPARATOR, normalize_age
from hexhub.formats.configuration.sizes import describe_size, parse_size
from hexhub.formats.text.spelling import suggestion

COOLDOWN = re.compile(r"\A(\s*cooldown +)(\S+)")
NODES_MAX = 200_000
CHARACTERS_MAX = 16 << 20
"""Both limits apply after aliases are expanded."""
NUMBER_MAX = 1 << 62
DIRECTIVES_MAX = 100
BOOLEANS = booleans.WORDS | {"y": True, "n": False}  # YAML 1.1 has these too
NULL = "tag:yaml.org,2002:null"
MERGE = "tag:yaml.org,2002:merge"
SURROGATES = re.compile(r"\\\\|\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})", flags=re.IGNORECASE)


def _one_of(*words: str) -> msgspec.Meta:
    """Declare an enum for editor completion. Values are validated on apply, with better errors."""
    return msgspec.Meta(extra_json_schema={"enum": list(words)})


Role = Annotated[str, _one_of("read", "write", "admin")]
HookFormat = Annotated[str, _one_of("json", "slack", "teams", "discord")]
Releases = Annotated[str, _one_of("prerelease", "all", "none")]
SecretScan = Annotated[str, _one_of("warn", "block", "off")]
IssuerKind = Annotated[str, _one_of("github", "gitlab", "forgejo", "generic")]
Winner = Annotated[str, _one_of("own", "upstream")]
PublicPackages = Annotated[str, _one_of("allow", "refuse")]
Level = Annotated[str, _one_of("warn", "fatal")]
RuleCheck = Callable[[str], str | None]
"""Returns the validation error for a rule, or None."""
Warn = Callable[[str], object]


class InvalidRule(Malformed):
    """A well-formed file contains a rule that the hub would refuse."""


class Part(msgspec.Struct, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """Base class of hub.yaml sections. Subclass docstrings become JSON Schema descriptions."""


class Quota(Part, kw_only=True):
    """Storage and package limits for a repository. Sizes accept a suffix, as in 10G."""

    bytes: int | None = None
    packages: int | None = None


class Publisher(Part, kw_only=True):
    """A trusted publisher, as in `hexhub publisher add`. The default issuer is GitHub Actions.

    `owner`, `ignore_sso_block` and `grantors` apply only when the publisher is created.
    """

    issuer: str | None = None
    claims: dict[str, str]
    workflow: str | None = None
    environment: str | None = None
    repositories: list[str] | None = None
    owner: str | None = None
    ignore_sso_block: bool | None = None
    grantors: dict[str, str] | None = None


class Secret(Part, kw_only=True):
    """A reference to a secret in an environment variable or a file.

    Relative paths are resolved against this file's directory. A literal `value` is allowed only in
    API requests.
    """

    env: str | None = None
    file: str | None = None
    value: str | None = None


class Hook(Part, kw_only=True):
    """A webhook. Specify a chat webhook URL as a secret, because anyone who has it can post."""

    url: str | Secret
    format: HookFormat | None = None
    events: list[str] | None = None
    secret: Secret | None = None
    active: bool | None = None


class Retention(Part, kw_only=True):
    """A retention policy. `only: none` keeps all releases."""

    keep: int | None = None
    keep_days: int | None = None
    only: Releases | None = None


class Publishing(Part, kw_only=True):
    """An organization's rules for secret scanning, approvals, replacing and reverting."""

    secret_scan: SecretScan | None = None
    approvals: int | None = None
    secret_scan_ignore: list[str] | None = None
    require_ci_mapping: bool | None = None
    immutable_releases: bool | None = None


class Package(Part, kw_only=True):
    """The protections of one package. They can be set before its first release."""

    trusted_only: bool | None = None
    approvals: int | None = None
    secret_scan_ignore: list[str] | None = None
    require_ci_mapping: bool | None = None
    retention: Retention | None = None


class AcceptedAdvisory(Part, kw_only=True):
    """An advisory that passes the gate through `expires_on` (YYYY-MM-DD), in one project or all."""

    advisory: str
    project: str | None = None
    reason: str
    expires_on: str


class Rule(Part, kw_only=True):
    """A rule with a reason, which everyone who can fetch from its repository can read."""

    rule: str
    reason: str | None = None


def rule_line(entry: str | Rule) -> str:
    """Return an entry of `rules` as a one-line rule."""
    return entry if isinstance(entry, str) else entry.rule + REASON_SEPARATOR + (entry.reason or "")


def rule_entry(line: str) -> str | dict[str, str]:
    """Return a one-line rule as an entry of `rules`."""
    rule, _, reason = line.partition(REASON_SEPARATOR)
    return {"rule": rule, "reason": reason} if reason else rule


class Organization(Part, kw_only=True):
    """An organization and its repository. `members` maps usernames to roles."""

    members: dict[str, Role] | None = None
    seats: int | None = None
    quota: Quota | None = None
    rules: list[str | Rule] | None = None
    policies: dict[str, dict[str, Any]] | None = None
    publishers: dict[str, list[Publisher]] | None = None
    accepted_advisories: list[AcceptedAdvisory] | None = None
    publishing: Publishing | None = None
    retention: Retention | None = None
    packages: dict[str, Package] | None = None
    allowed_names: dict[str, Winner] | None = None
    hooks: dict[str, Hook] | None = None


class Issuer(Part, kw_only=True):
    """The OIDC issuer of a CI system, for trusted publishing."""

    url: str
    kind: IssuerKind


class Upstream(Part, kw_only=True):
    """A vendor repository or hex.pm organization that `org` can fetch from. `public_key` is PEM."""

    url: str
    org: str
    public_key: str
    key: Secret | None = None
    packages: list[str] | None = None


class Notice(Part, kw_only=True):
    """A message that Hex clients display. `level` is warn (default) or fatal."""

    text: str
    level: Level | None = None


class Sso(Part, kw_only=True):
    """`require` is how recently the provider must have confirmed an account, such as 30d, or off.

    `exempt` lists the usernames that need no confirmation.
    """

    require: str | None = None
    exempt: list[str] | None = None


class HubFile(Part, kw_only=True):
    """The hub configuration.

    Top-level rules, quota, packages, allowed names and publishers apply to the public repository.
    Top-level hooks apply to the whole hub. `groups` maps SSO groups to roles, such as `acme:write`,
    or `admin` for hub administrators. `removed_issuers: [github]` removes the built-in issuer.
    `public_packages: allow` accepts new packages that name no organization.
    """

    organizations: dict[str, Organization | None] | None = None
    issuers: dict[str, Issuer] | None = None
    removed_issuers: list[str] | None = None
    groups: dict[str, list[str]] | None = None
    sso: Sso | None = None
    public_packages: PublicPackages | None = None
    publishers: dict[str, list[Publisher]] | None = None
    rules: list[str | Rule] | None = None
    quota: Quota | None = None
    packages: dict[str, Package] | None = None
    allowed_names: dict[str, Winner] | None = None
    hooks: dict[str, Hook] | None = None
    upstreams: dict[str, Upstream] | None = None
    sources: list[str] | None = None
    reserved_names: list[str] | None = None
    notice: Notice | None = None


def read(
    text: str,
    *,
    secrets: bool = False,
    check_rule: RuleCheck | None = None,
    warn: Warn | None = None,
) -> HubFile:
    """Parse hub.yaml. Raises Malformed with the line number.

    `secrets` permits literal secret values, which only API requests may contain.
    """
    if text.count("%TAG") > DIRECTIVES_MAX:  # libyaml compares each with all others
        raise Malformed(f"more than {DIRECTIVES_MAX} %TAG directives")
    text = text.removeprefix("\ufeff")
    if text.lstrip().startswith("{"):
        text = SURROGATES.sub(_join_surrogates, text)
    warnings: list[str] = []
    found = _read(text, _Reader(secrets, check_rule, warnings.append))
    if warn is not None:
        for warning in dict.fromkeys(warnings):
            warn(warning)
    return found


def _join_surrogates(found: re.Match[str]) -> str:
    """Combine a JSON surrogate pair, which YAML does not support, into one character."""
    if found[1] is None:
        return found[0]
    return (bytes.fromhex(found[1]) + bytes.fromhex(found[2])).decode("utf-16-be")


def _read(text: str, reader: _Reader) -> HubFile:
    from hexhub.formats.text import yaml_document  # PyYAML is slow to import

    root = yaml_document.compose(text)
    if root is None:
        return HubFile()
    try:
        return msgspec.convert(reader.value(root, inspect.type_info(HubFile)), HubFile)
    except RecursionError:
        raise Malformed("aliases are nested too deep") from None


def to_yaml(file: HubFile) -> str:
    """Serialize a configuration as YAML. The output is deterministic."""
    import yaml

    plain = msgspec.to_builtins(file)
    if not plain:
        return "{}\n"
    return yaml.safe_dump(plain, sort_keys=False, allow_unicode=True, width=100)


class _Reader:
    """Converts YAML nodes to values of their declared types."""

    def __init__(self, secrets: bool, check_rule: RuleCheck | None, warn: Warn) -> None:
        self._warn = warn
        self._secrets = secrets
        self._check_rule = check_rule
        self._nodes = self._characters = 0

    def _count(self, node: Any, weight: int = 1) -> None:
        self._nodes += weight
        self._characters += len(node.value)
        if self._nodes > NODES_MAX or self._characters > CHARACTERS_MAX:
            raise Malformed("the file is too large, or repeats its aliases too often")

    def value(self, node: Any, kind: inspect.Type, key: str = "") -> Any:
        """Convert a node, which may be the value of a section's `key`. Raises Malformed."""
        self._count(node)
        if isinstance(kind, inspect.UnionType):
            if node.tag == NULL:
                if not kind.includes_none:
                    raise _error(node, "a value is required")
                return None
            kind = _select_union_member(node, kind)
        if isinstance(kind, inspect.Metadata):
            return _choice(node, (kind.extra_json_schema or {})["enum"])
        if isinstance(kind, inspect.IntType) and (
            problem := digit_groups.find_problem(_text(node, kind))
        ):
            if key in Retention.__struct_fields__:  # the lower number would delete releases
                raise _error(node, problem)
            self._warn(str(_error(node, problem)))
        readers: dict[type[Any], Callable[[Any, Any], Any]] = {
            inspect.StructType: self._struct,
            inspect.DictType: self._dict,
            inspect.ListType: partial(self._list, key=key),
            inspect.IntType: {"bytes": _size, "keep_days": _days}.get(key, _number),
            inspect.BoolType: _boolean,
            inspect.StrType: _rule if key in ("rule", "rules") else _text,
        }
        read: Callable[[Any, Any], Any] = readers.get(type(kind), self._anything)
        return read(node, kind)

    def _struct(self, node: Any, kind: inspect.StructType) -> dict[str, Any]:
        if kind.cls is Secret and not self._secrets and _holds_secret(node):
            raise _error(node, "literal secrets are not allowed: use {env: NAME} or {file: PATH}")
        fields = {field.name: field for field in kind.fields}
        found = {}
        for name, (key, item) in self._pairs(node).items():
            if name not in fields:
                near = suggestion(name, fields)
                raise _error(key, f"unknown key {name[:80]}{near}")
            found[name] = self.value(item, fields[name].type, name)
            if name == "rules" and found[name]:
                self._check_rules(item, found[name])
        for name, field in fields.items():
            if field.required and name not in found:
                raise _error(node, f"{name} is missing")
        return found

    def _check_rules(self, node: Any, entries: list[Any]) -> None:
        items = node.value if node.id == "sequence" else [node]
        for item, entry in zip(items, entries, strict=True):
            line = rule_line(entry if isinstance(entry, str) else Rule(**entry))
            if self._check_rule and (problem := self._check_rule(line)):
                raise InvalidRule(str(_error(item, f"rule {line[:80]!r}: {problem}")))

    def _dict(self, node: Any, kind: inspect.DictType) -> dict[str, Any]:
        return {
            name: self.value(item, kind.value_type) for name, (_, item) in self._pairs(node).items()
        }

    def _list(self, node: Any, kind: inspect.ListType, key: str) -> list[Any]:
        items = node.value if node.id == "sequence" else [node]
        return [self.value(item, kind.item_type, key) for item in items]

    def _anything(self, node: Any, kind: inspect.Type, depth: int = 0) -> Any:
        self._count(node)
        if depth > 16:
            raise _error(node, "nested too deep")
        if node.id == "mapping":
            pairs = self._pairs(node).items()
            return {name: self._anything(item, kind, depth + 1) for name, (_, item) in pairs}
        if node.id == "sequence":
            return [self._anything(item, kind, depth + 1) for item in node.value]
        return None if node.tag == NULL else _text(node, kind)

    def _pairs(self, node: Any) -> dict[str, tuple[Any, Any]]:
        """Return a mapping's key and value nodes by key, with `<<` merges applied."""
        self._count(node)
        if node.tag == NULL:
            return {}
        if node.id != "mapping":
            raise _error(node, "expected a mapping of keys to values")
        found: dict[str, tuple[Any, Any]] = {}
        merged: dict[str, tuple[Any, Any]] = {}
        for key, item in node.value:
            self._count(key, weight=int(key.tag == MERGE))
            if key.tag == MERGE:
                for part in item.value if item.id == "sequence" else [item]:
                    for name, pair in self._pairs(part).items():
                        self._count(pair[0])
                        merged.setdefault(name, pair)
                continue
            name = _text(key, None)
            if name in found:
                raise _error(key, f"{name[:80]} appears twice")
            found[name] = (key, item)
        return merged | found


def _select_union_member(node: Any, kind: inspect.UnionType) -> inspect.Type:
    """Select a union member: the string type for a scalar, if any, otherwise the last type."""
    types = [each for each in kind.types if not isinstance(each, inspect.NoneType)]
    texts = [each for each in types if isinstance(each, inspect.StrType)]
    return texts[0] if texts and node.id == "scalar" else types[-1]


def _holds_secret(node: Any) -> bool:
    return node.id != "mapping" or any(key.value == "value" for key, _ in node.value)


def _text(node: Any, kind: object) -> str:
    if node.id != "scalar":
        raise _error(node, "expected a string")
    if "\0" in node.value:
        raise _error(node, "a string must not contain a NUL character")
    return str(node.value)


def _choice(node: Any, words: list[str]) -> str:
    """Read a keyword in any letter case. YAML 1.1 tools rewrite `off` as `false`."""
    text = _text(node, None)
    word = "off" if text.lower() == "false" else text.lower()
    return word if word in words else text


def _rule(node: Any, kind: object) -> str:
    return COOLDOWN.sub(lambda found: found[1] + normalize_age(found[2]), _text(node, kind))


def _number(node: Any, kind: object, expected: str = "a whole number", suffix: str = "") -> int:
    """Existing files may have a size's unit on any number, as in `packages: 1K`."""
    number = parse_size(_text(node, kind).removesuffix(suffix).replace("_", ""))
    if number is None:
        raise _error(node, f"{node.value[:80]!r} is not {expected}")
    if number > NUMBER_MAX:
        raise _error(node, f"{node.value[:80]} is too large")
    return number


def _size(node: Any, kind: object) -> int:
    return _number(node, kind, f"a size {describe_size()}")


def _days(node: Any, kind: object) -> int:
    if (days := parse_duration(_text(node, kind), "d", bare="d")) is not None:
        return days
    expected = f"a duration {describe_duration('d', bare='d')}"
    if node.value.endswith(("m", "M")):  # months, and not a size
        raise _error(node, f"{node.value[:80]!r} is not {expected}")
    return _number(node, kind, expected, suffix="d")


def _boolean(node: Any, kind: object) -> bool:
    found = BOOLEANS.get(_text(node, kind).lower())
    if found is None:
        raise _error(node, f"{node.value[:80]!r} must be true or false")
    return found


def _error(node: Any, message: str) -> Malformed:
    return Malformed(f"line {node.line}: {message}")
