"""Generates software bills of materials (SBOMs) in the CycloneDX and SPDX formats.

The output is deterministic: it depends only on the `Bill`.
"""

from __future__ import annotations

import hashlib
import re
import uuid
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote

import msgspec

from hexhub.formats.dependencies import package_urls
from hexhub.formats.licenses import license_terms, spdx
from hexhub.formats.text.control_characters import without_controls

CYCLONEDX_VERSIONS = ("1.6", "1.7")
NAMESPACE = uuid.UUID("5f3a1c1e-2f0a-5b7e-9d64-6c1f8f0f3b52")
"""The UUIDv5 namespace of document IDs."""
NOT_IN_CYCLONEDX = frozenset(
    {"AGPL-1.0+", "AGPL-3.0+", "GFDL-1.1+", "GFDL-1.2+", "GFDL-1.3+", "Verbatim-man-pages"}
)
"""SPDX IDs that the CycloneDX schema rejects."""
UNKNOWN = "NOASSERTION"


@dataclass(frozen=True, slots=True)
class Component:
    """A dependency. `repository` is None if it is not a Hex package.

    `hub` is the URL of the hub that hosts it, and `upstream` that of its named upstream. `needs` are
    the names of its dependencies. `needs` and `direct` are None, and `licenses` is empty, when
    unknown.
    """

    repository: str | None
    name: str
    version: str
    checksum: str | None = None
    hub: str | None = None
    url: str | None = None
    licenses: Sequence[str] = ()
    source: str | None = None
    commit: str | None = None
    needs: Sequence[str] | None = None
    direct: bool | None = None
    upstream: str | None = None

    @property
    def purl(self) -> str:
        """The package URL, of type `hex` or `generic`."""
        if self.repository is None:
            text = f"pkg:generic/{quote(self.name, safe='')}"
            text += f"@{quote(self.version, safe=':')}" if self.version else ""
            return f"{text}?vcs_url={quote(self.url, safe=':/')}" if self.url else text
        if self.upstream:
            upstream = (self.repository, self.upstream)
            return package_urls.build_for_upstream(upstream, self.name, self.version)
        return package_urls.build(self.repository, self.name, self.version, url=self.hub)


@dataclass(frozen=True, slots=True)
class Bill:
    """The dependencies of project `name` at `ref`. `content` is a hash of its lock file."""

    organization: str
    name: str
    ref: str
    hub: str
    content: str
    made_at: datetime
    components: Sequence[Component]

    def id(self, format: str) -> uuid.UUID:
        """Derive a stable document ID from the project, ref, content and format."""
        about = (self.hub, self.organization, self.name, self.ref, self.content, format)
        return uuid.uuid5(NAMESPACE, "\0".join(about))


class _Graph:
    """The distinct components of a bill and the edges between them, by package URL."""

    def __init__(self, bill: Bill) -> None:
        self.components: dict[str, Component] = {}
        for each in bill.components:  # one package can be locked under several application names
            first = self.components.setdefault(each.purl, each)
            if each.direct and not first.direct:
                self.components[each.purl] = replace(first, direct=True)
        by_name: dict[str, list[str]] = {}
        for purl, each in self.components.items():
            by_name.setdefault(each.name, []).append(purl)
        self.edges: dict[str, list[str]] = {}
        self.unknown: list[str] = []
        """Components whose dependencies are not fully known."""
        for purl, each in self.components.items():
            # Optional dependencies are often not locked. A name locked twice is ambiguous.
            targets = [by_name[name] for name in each.needs or () if name in by_name]
            if each.needs is None or any(len(found) > 1 for found in targets):
                self.unknown.append(purl)
            edges = sorted({found[0] for found in targets if len(found) == 1})
            if edges or self.unknown[-1:] != [purl]:
                self.edges[purl] = edges
        needed = {purl for targets in self.edges.values() for purl in targets}
        self.direct = [
            purl
            for purl, each in self.components.items()
            if (purl not in needed if each.direct is None else each.direct)
        ]
        self.direct_is_inferred = any(each.direct is None for each in self.components.values())


def to_cyclonedx(bill: Bill, version: str = CYCLONEDX_VERSIONS[0]) -> bytes:
    """Encode the SBOM as CycloneDX JSON."""
    root = f"{bill.organization}/{bill.name}@{bill.ref}"
    graph = _Graph(bill)
    value: dict[str, Any] = {
        "$schema": f"http://cyclonedx.org/schema/bom-{version}.schema.json",
        "bomFormat": "CycloneDX",
        "specVersion": version,
        "serialNumber": bill.id(f"cyclonedx {version}").urn,
        "version": 1,
        "metadata": {
            "timestamp": _time(bill.made_at),
            "tools": {"components": [{"type": "application", "name": "HexHub"}]},
            "component": {
                "type": "application",
                "bom-ref": root,
                "group": bill.organization,
                "name": bill.name,
                "version": bill.ref,
            },
        },
        "components": [_cyclonedx_component(each) for each in graph.components.values()],
        "dependencies": [
            {"ref": root, "dependsOn": graph.direct},
            *({"ref": purl, "dependsOn": edges} for purl, edges in graph.edges.items()),
        ],
    }
    if unknown := ([root] if graph.direct_is_inferred else []) + graph.unknown:
        value["compositions"] = [{"aggregate": "unknown", "dependencies": unknown}]
    return msgspec.json.format(msgspec.json.encode(value), indent=2) + b"\n"


def _cyclonedx_component(each: Component) -> dict[str, Any]:
    value: dict[str, Any] = {"type": "library", "bom-ref": each.purl}
    if each.repository not in (None, "hexpm"):
        value["group"] = each.repository
    value |= {"name": each.name} | ({"version": each.version} if each.version else {})
    if each.checksum:
        value["hashes"] = [{"alg": "SHA-256", "content": each.checksum}]
    if each.licenses:
        value["licenses"] = _cyclonedx_licenses(each.licenses)
    value["purl"] = each.purl
    found = [{"type": "distribution", "url": each.url}] if each.url else []
    if each.source:
        source = {"type": "vcs", "url": each.source}
        found.append(source | ({"comment": f"built from {each.commit}"} if each.commit else {}))
    if found:
        value["externalReferences"] = found
    return value


def _cyclonedx_licenses(texts: Sequence[str]) -> list[dict[str, Any]]:
    """CycloneDX takes a list of licenses or a single expression, never both."""
    each = [_expression([text]) for text in texts]
    if (whole := _expression(texts)) and any(one and " " in one for one in each):
        return [{"expression": whole}]
    names = (one if one and " " not in one else text for one, text in zip(each, texts, strict=True))
    return [{"license": cyclonedx_license(name)} for name in dict.fromkeys(names)]


def _expression(texts: Sequence[str]) -> str | None:
    """The SPDX expression for all declared licenses; None unless every one is certain."""
    if sum(len(text) + 1 for text in texts) > license_terms.LENGTH_MAX:
        return None
    parts = []
    for text in texts:
        terms = license_terms.Terms(text) if text in spdx.ids() else license_terms.read(text)
        for each in terms.licenses():
            # Rules assume a version for a bare `BSD` or `GPL`. An SBOM must not.
            version = re.search("[0-9]", each.name)
            if each.inferred or each.name not in spdx.ids() or (version and version[0] not in text):
                return None
        parts.append(f"({terms})" if terms.parts and len(texts) > 1 else str(terms))
    return " AND ".join(parts) or None


def cyclonedx_license(text: str) -> dict[str, str]:
    """Return a CycloneDX license object: by SPDX ID if the schema lists it, otherwise by name."""
    known = text in spdx.ids() - NOT_IN_CYCLONEDX
    return {"id": text} if known else {"name": without_controls(text)}


def to_spdx(bill: Bill) -> bytes:
    """Encode the SBOM as SPDX 2.3 JSON."""
    graph = _Graph(bill)
    ids = _spdx_ids(graph)
    root = "SPDXRef-Project"
    value = {
        "spdxVersion": "SPDX-2.3",
        "dataLicense": "CC0-1.0",
        "SPDXID": "SPDXRef-DOCUMENT",
        "name": f"{bill.organization}/{bill.name}@{bill.ref}",
        "documentNamespace": f"{bill.hub}/spdx/{bill.id('spdx 2.3')}",
        "creationInfo": {"created": _time(bill.made_at), "creators": ["Tool: HexHub"]},
        "packages": [
            {
                "SPDXID": root,
                "name": f"{bill.organization}/{bill.name}",
                "versionInfo": bill.ref,
                "downloadLocation": UNKNOWN,
                "filesAnalyzed": False,
                "primaryPackagePurpose": "APPLICATION",
            },
            *(_spdx_package(each, ids[purl]) for purl, each in graph.components.items()),
        ],
        "relationships": [
            _relation("SPDXRef-DOCUMENT", "DESCRIBES", root),
            *(_relation(root, "DEPENDS_ON", ids[purl]) for purl in graph.direct),
            *(
                _relation(ids[purl], "DEPENDS_ON", ids[needed])
                for purl, edges in graph.edges.items()
                for needed in edges
            ),
            *(_relation(ids[purl], "DEPENDS_ON", UNKNOWN) for purl in graph.unknown),
        ],
    }
    return msgspec.json.format(msgspec.json.encode(value), indent=2) + b"\n"


def _spdx_package(each: Component, id: str) -> dict[str, Any]:
    value: dict[str, Any] = {
        "SPDXID": id,
        "name": each.name,
        **({"versionInfo": each.version} if each.version else {}),
        "downloadLocation": each.url or UNKNOWN,
        "filesAnalyzed": False,
        "licenseConcluded": UNKNOWN,
        "licenseDeclared": _expression(each.licenses) or UNKNOWN,
        "copyrightText": UNKNOWN,
        "externalRefs": [
            {
                "referenceCategory": "PACKAGE-MANAGER",
                "referenceType": "purl",
                "referenceLocator": each.purl,
            }
        ],
    }
    if each.licenses and value["licenseDeclared"] != " AND ".join(each.licenses):
        value["licenseComments"] = f"declared: {without_controls(', '.join(each.licenses))}"
    if each.checksum:
        value["checksums"] = [{"algorithm": "SHA256", "checksumValue": each.checksum}]
    if each.source:
        value["sourceInfo"] = f"built from {each.source}" + (
            f" at {each.commit}" if each.commit else ""
        )
    return value


def _spdx_ids(graph: _Graph) -> dict[str, str]:
    """A unique ID per package URL. IDs allow few characters, so distinct names can collide."""
    purls: dict[str, str] = {}
    for purl, each in graph.components.items():
        text = f"SPDXRef-Package-{each.repository or 'external'}-{each.name}-{each.version}"
        id = re.sub(r"[^A-Za-z0-9.-]", "-", text)
        if id in purls:
            id += "-" + hashlib.sha256(purl.encode()).hexdigest()[:16]
        purls[id] = purl
    return {purl: id for id, purl in purls.items()}


def _relation(of: str, kind: str, to: str) -> dict[str, str]:
    return {"spdxElementId": of, "relationshipType": kind, "relatedSpdxElement": to}


def _time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
