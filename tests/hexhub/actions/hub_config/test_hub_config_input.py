"""Any hub.yaml is either applied or refused with a reason, within fixed bounds."""

import json
import random

import pytest

from hexhub.config import hub_config_files
from hexhub.errors import Malformed
from hexhub.formats.configuration import hub_config_file
from tests.hexhub.actions.hub_config.random_configs import Choices
from tests.hexhub.cli.automation.config_files import WHOLE

FRAGMENTS = (
    *"[]{}:,-?|>'\"#%\t\n\r\0\u2028é",
    *("&a ", "*a", "<<: ", "!!null ", "!!map ", "!env ", "!%ff ", "\n---\n", '"\\ud800"', "9" * 30),
)
TEXTS = (
    "",
    " ",
    "A",
    "Core",
    "hexpm",
    "a/b",
    "a:b",
    "a@b",
    "é😀",
    "\0",
    "x" * 600,
    "http://[",
    "*",
)
VALUES = (*TEXTS, None, True, 0, -1, 10**14, "999999999999999T", [], {}, [[]], [None], {"a": {}})


@pytest.mark.parametrize(
    ("text", "clean"),
    [
        ("---\nrules: [retired]\n---\n", "rules: [retired]"),
        ("quota: {bytes: 10Gi}", "quota: {bytes: 10G}"),
        (
            "packages: {a: {retention: {keep_days: 9d, only: All}}}",
            "packages: {a: {retention: {keep_days: 9, only: all}}}",
        ),
        (
            "organizations: {a: {publishing: {secret_scan: false}}}",
            "organizations: {a: {publishing: {secret_scan: 'off'}}}",
        ),
        ("quota: {<<: [{bytes: 1}, {bytes: 2, packages: 3}]}", "quota: {bytes: 1, packages: 3}"),
    ],
)
def test_common_spellings_are_understood(text, clean):
    assert hub_config_file.read(text) == hub_config_file.read(clean)


REFUSED = {
    "line 1: the tag !env is not supported": "notice: {text: !env FOO}",
    "line 3: a second YAML document": "rules: []\n---\nrules: []",
    "nested deeper": "rules: " + "[" * 100,
    "line 1: .*nest": "rules: " + "[" * 1_000_000,  # Some libyaml builds have their own limit.
    "refers to itself": "quota: &a {<<: *a}",
    "nested too deep": "organizations: {a: {policies: {p: {b: " + "[" * 20 + "]" * 20 + "}}}}",
    "a value is required": "hooks: {a: {url: }}",
    "too often": f"reserved_names: [&a {'x' * 100_000}{', *a' * 1000}]",
    "repeats its aliases": "groups: {<<: [&a {"
    + ", ".join(f"g{n}: a" for n in range(1000))
    + "}"
    + ", *a" * 1000
    + "]}",
    "%TAG directives": "".join(f"%TAG !a{n}! x\n" for n in range(200)) + "---\n{}",
    "T is too large": "quota: {bytes: 999999999999999T}",
}


@pytest.mark.parametrize("message", REFUSED)
def test_unsupported_or_oversized_input_is_refused(message):
    with pytest.raises(Malformed, match=message):
        hub_config_file.read(REFUSED[message])


@pytest.mark.release
def test_mutated_text_is_refused_or_round_trips():
    rng, accepted = random.Random(1), 0
    for _ in range(600):
        text = WHOLE
        for _ in range(rng.randint(1, 3)):
            at = rng.randrange(len(text))
            text = text[:at] + rng.choice(FRAGMENTS) + text[at + rng.randrange(4) :]
        try:
            file = hub_config_file.read(text)
        except Malformed:
            continue
        accepted += 1
        assert hub_config_file.read(hub_config_file.to_yaml(file)) == file
    assert accepted > 10


def slots(value):
    if isinstance(value, dict | list):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from slots(value[key])


def unchanged_result(document):
    """If a file lists no members of an organization, its last administrator becomes unmanaged."""
    notes = [
        f"Unmanaged members of {name}: mara. A prune does not remove this access. "
        f"List it in the file, or run: hexhub org member remove {name} mara"
        for name, organization in (document.get("organizations") or {}).items()
        if not (organization or {}).get("members")
    ]
    return {"changes": []} | ({"notes": notes} if notes else {})


@pytest.mark.release
@pytest.mark.parametrize("examples", [150, pytest.param(1500, marks=pytest.mark.long)])
async def test_mutated_values_are_refused_or_applied_idempotently(hub, examples):
    await hub.user("mara", admin=True)
    pipeline, rng = await hub.key("mara", "hub"), random.Random(1)
    path, failures = "/api/admin/configuration?prune=true", []
    for seed in range(examples):
        document = Choices(seed).hub()
        parent, key = rng.choice(list(slots(document)))
        if isinstance(parent, dict) and rng.random() < 0.3:
            parent[rng.choice(TEXTS)] = parent.pop(key)
        else:
            parent[key] = rng.choice(VALUES)
        data = json.dumps(document).encode()
        if (await pipeline.put(path, data=data)).status != 422:
            again = (await pipeline.put(path, data=data)).value
            if again != unchanged_result(document):
                failures.append(f"{seed} {key}: {again}"[:250])
    assert not failures, "\n".join(failures)


def test_a_broken_link_in_a_directory_is_not_skipped(tmp_path):
    (tmp_path / "names.yaml").write_text("reserved_names: [acme_*]")
    (tmp_path / "teams").mkdir()
    (tmp_path / "teams/rules.yaml").symlink_to(tmp_path / ".mounted")
    with pytest.raises(Malformed, match=r"rules\.yaml: No such file"):
        hub_config_files.read(tmp_path)
    (tmp_path / ".mounted").write_text("rules: [cooldown 7d]")
    assert len(hub_config_files.read(tmp_path)) == 2
