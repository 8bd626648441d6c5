"""Software bills of materials, read and validated by the formats' own libraries."""

from __future__ import annotations

import json
from uuid import UUID

import pytest
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from packageurl import PackageURL
from spdx_tools.spdx.parser.jsonlikedict.json_like_dict_parser import JsonLikeDictParser
from spdx_tools.spdx.validation.document_validator import validate_full_spdx_document

from hexhub.formats.dependencies import sbom
from hexhub.formats.dependencies.sbom import Component
from hexhub.formats.licenses import spdx
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.sites.api.example_projects import AFFECTED, LOCK, PROJECTS, mara
from tests.support.locks import mix_lock
from tests.support.packages import tarball

pytestmark = pytest.mark.extended

__all__ = ["mara"]
SBOM = f"{PROJECTS}/shop/sbom"
VERSIONS = {"1.6": SchemaVersion.V1_6, "1.7": SchemaVersion.V1_7}


@pytest.mark.parametrize("version", VERSIONS)
async def test_cyclonedx_is_valid_and_whole(hub: TestHub, mara: Person, version: str) -> None:
    await mara.put(LOCK, data=AFFECTED)
    response = await mara.get(f"{SBOM}?version={version}")
    assert response.status == 200
    assert JsonStrictValidator(VERSIONS[version]).validate_str(response.body.decode()) is None
    value = json.loads(response.body)
    by_name = {each["name"]: each for each in value["components"]}
    core = PackageURL.from_string(by_name["core"]["purl"])
    assert (core.type, core.namespace, core.name, core.version) == ("hex", "acme", "core", "3.0.0")
    assert core.qualifiers == {"repository_url": hub.hub.url}
    assert by_name["core"]["licenses"] == [{"license": {"name": "LicenseRef-Acme"}}]
    assert by_name["acorn"]["licenses"] == [{"license": {"id": "Apache-2.0"}}]
    needs = {each["ref"]: each["dependsOn"] for each in value["dependencies"]}
    assert needs[by_name["birch"]["purl"]] == [by_name["acorn"]["purl"]]
    assert set(needs["acme/shop@main"]) == {by_name["birch"]["purl"], by_name["core"]["purl"]}


async def test_spdx_is_valid(hub: TestHub, mara: Person) -> None:
    await mara.put(LOCK, data=AFFECTED)
    response = await mara.get(f"{SBOM}?format=spdx")
    # The library takes no address of this machine for one.
    text = response.body.decode().replace(hub.hub.url, "https://hub.example")
    document = JsonLikeDictParser().parse(json.loads(text))
    assert validate_full_spdx_document(document) == []
    assert {each.name for each in document.packages} == {"acme/shop", "acorn", "birch", "core"}


async def test_the_same_lock_gives_the_same_bytes(hub: TestHub, mara: Person) -> None:
    await mara.put(LOCK, data=AFFECTED)
    first = (await mara.get(SBOM)).body
    hub.clock.ahead += 60 * hub.minute
    await mara.put(LOCK, data=AFFECTED)
    assert (await mara.get(SBOM)).body == first
    await mara.put(LOCK, data=mix_lock({"acorn": "1.2.0"}))
    other = json.loads((await mara.get(SBOM)).body)
    assert other["serialNumber"] != json.loads(first)["serialNumber"]
    assert UUID(other["serialNumber"])
    assert (await mara.get(f"{SBOM}?format=swid")).status == 422


def test_package_urls_are_canonical() -> None:
    for each in (
        Component("hexpm", "jason", "1.4.1"),
        Component("acme", "core", "2.0.0-rc.1+b", hub="https://hub.example:4000/below"),
    ):
        # The library now also encodes a qualifier's slashes. Signed attestations have the plain ones.
        assert PackageURL.from_string(each.purl).to_string().replace("%2F", "/") == each.purl


def test_every_emitted_license_id_is_valid_in_cyclonedx() -> None:
    """Its schema lists them, and refuses a bill with another."""
    licenses = [sbom.cyclonedx_license(text) for text in sorted(spdx.ids())]
    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "components": [
            {"type": "library", "name": str(n), "licenses": [{"license": each}]}
            for n, each in enumerate(licenses)
        ],
    }
    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(json.dumps(bill)) is None


async def validated(hub, mara, lock):
    """The CycloneDX and SPDX documents of a lock file."""
    assert (await mara.put(LOCK, data=lock)).status == 200
    cyclonedx = (await mara.get(SBOM)).body.decode()
    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(cyclonedx) is None
    text = (
        (await mara.get(f"{SBOM}?format=spdx"))
        .body.decode()
        .replace(hub.hub.url, "https://hub.example")
    )
    assert validate_full_spdx_document(JsonLikeDictParser().parse(json.loads(text))) == []
    return json.loads(cyclonedx), json.loads(text)


async def test_git_third_party_and_twice_locked_dependencies(hub, mara):
    lock = mix_lock(
        {"acorn": "1.2.0", "vendor/paid": "1.0.0"},
        '"again": {:hex, :acorn, "1.2.0"}',
        '"older": {:hex, :acorn, "1.0.0"}',
        '"fork": {:git, "https://ci:hunter2@example.org/fork.git?token=hunter2", "0123abc", []}',
        '"scp": {:git, "git@example.org:team/scp.git", "0123abc", []}',
    )
    bom, document = await validated(hub, mara, lock)
    assert "hunter2" not in json.dumps([bom, document])
    assert len({each["SPDXID"] for each in document["packages"]}) == len(document["packages"]) == 6
    located = {each["name"]: each["downloadLocation"] for each in document["packages"]}
    assert located["fork"] == "git+https://example.org/fork.git@0123abc"
    assert located["scp"] == "git+ssh://example.org/team/scp.git@0123abc"
    assert located["paid"] == "NOASSERTION"
    purls = {each["name"]: each["purl"] for each in bom["components"]}
    assert purls["paid"] == "pkg:hex/vendor/paid@1.0.0"
    assert purls["fork"] in bom["compositions"][0]["dependencies"]
    assert purls["fork"] not in [each["ref"] for each in bom["dependencies"]]


async def test_the_rebar3_graph_comes_from_the_registry(hub, mara):
    lock = b'[{<<"a">>,{pkg,<<"acorn">>,<<"1.2.0">>},1},{<<"b">>,{pkg,<<"birch">>,<<"0.3.0">>},0}].'
    bom, _ = await validated(hub, mara, lock)
    acorn, birch = (each["purl"] for each in bom["components"])
    edges = {each["ref"]: each["dependsOn"] for each in bom["dependencies"]}
    assert edges == {"acme/shop@main": [birch], birch: [acorn], acorn: []}
    assert "compositions" not in bom


async def test_each_release_has_its_own_license(hub, mara):
    expected = {
        "AGPL-3.0-only": "AGPL-3.0-only",
        "Apache 2.0": "Apache-2.0",
        "MIT OR Apache-2.0": "MIT OR Apache-2.0",
        "BSD": "NOASSERTION",
    }
    for n, text in enumerate(expected):
        package = tarball("lib", f"1.{n}.0", {"a": b"a"}, licenses=[text])
        assert (await mara.publish(package, repository="acme")).status == 201
    lines = (f'"lib{n}": {{:hex, :lib, "1.{n}.0", "", [], [], "acme"}}' for n in range(4))
    _, document = await validated(hub, mara, mix_lock({}, *lines))
    assert [each["licenseDeclared"] for each in document["packages"][1:]] == [*expected.values()]
