"""Parsing and normalizing license expressions."""

from __future__ import annotations

import random

import pytest

from hexhub.formats.licenses import license_names, spdx
from hexhub.formats.licenses.license_terms import Terms, read


@pytest.mark.parametrize(
    ("text", "means"),
    [
        ("MIT", "MIT"),
        ("mit", "MIT"),
        (" The MIT License ", "MIT"),
        ("Apache 2", "Apache-2.0"),
        ("Apache-2", "Apache-2.0"),
        ("Apache License, Version 2.0", "Apache-2.0"),
        ("Apache License (2.0)", "Apache-2.0"),
        ("Apache v2.0", "Apache-2.0"),
        ("BSD", "BSD-3-Clause"),
        ("BSD 2-Clause", "BSD-2-Clause"),
        ("3-clause BSD", "BSD-3-Clause"),
        ("New BSD License", "BSD-3-Clause"),
        ("MPL 2.0", "MPL-2.0"),
        ("Mozilla Public License 2.0", "MPL-2.0"),
        ("GPL-3.0", "GPL-3.0-only"),
        ("GPL-2.0+", "GPL-2.0-or-later"),
        ("GPLv3", "GPL-3.0-only"),
        ("GNUGPLv3", "GPL-3.0-only"),
        ("AGPL-3.0 w/ MIT parts", "AGPL-3.0-only AND MIT"),
        ("GPL-3.0 / see NOTICE for MIT parts", "GPL-3.0-only AND MIT"),
        ("GPL v2 or later", "GPL-2.0-or-later"),
        ("GNU Lesser General Public License v2.1", "LGPL-2.1-only"),
        ("AGPL", "AGPL-3.0-or-later"),
        ("The Unlicense", "Unlicense"),
        ("CC0", "CC0-1.0"),
        ("WTFPL", "WTFPL"),
        ("LicenseRef-Acme", "LicenseRef-Acme"),
        ("MIT OR AGPL-3.0", "MIT OR AGPL-3.0-only"),
        ("MIT/Apache 2.0", "MIT OR Apache-2.0"),
        ("mit and/or isc", "MIT OR ISC"),
        ("MIT AND (BSD OR ISC)", "MIT AND (BSD-3-Clause OR ISC)"),
        ("MIT OR ISC AND Zlib", "MIT OR (ISC AND Zlib)"),
        ("GPL-2.0-only WITH Classpath-exception-2.0", "GPL-2.0-only WITH Classpath-exception-2.0"),
        ("MIT OR Mystery", "MIT OR unknown"),
        ("Proprietary", "unknown"),
        ("", "unknown"),
        ("(((", "unknown"),
        ("MIT OR", "MIT"),
        ("()", "unknown"),
        ("AGPL-3.0 (see LICENSE)", "AGPL-3.0-only"),
        ("GNU Affero General Public License v3.0 only", "AGPL-3.0-only"),
        ("GNU Library General Public License v2 or later", "LGPL-2.0-or-later"),
        ("GNU General Public License (GPL) v3", "GPL-3.0-only"),
        ("version 3 of the GNU GPL", "GPL-3.0-only"),
        ("GPL v2 or v3", "GPL-2.0-only OR GPL-3.0-only"),
        ("GPLv3 or above", "GPL-3.0-or-later"),
        ("GPL 2, or (at your option) any later version", "GPL-2.0-or-later"),
        ("The MIT License (MIT)", "MIT"),
        ("Apache 2 (see the file LICENSE)", "Apache-2.0"),
        ("MIT, see LICENSE and NOTICE", "MIT"),
        ("https://www.gnu.org/licenses/agpl-3.0.html", "AGPL-3.0-only"),
        ("A\u200bGPL\xa03", "AGPL-3.0-only"),
        ("Server Side Public License, v 1", "SSPL-1.0"),
        ("Creative Commons Attribution Share Alike 4.0 International", "CC-BY-SA-4.0"),
        ("Apache 2.0 with Commons Clause", "Apache-2.0 AND unknown"),
        ("AGPL; docs MIT or ISC", "AGPL-3.0-or-later AND MIT AND ISC"),
        ("fair use, permit required", "unknown"),
        ("(" * 200 + "MIT" + ")" * 200, "MIT"),
        pytest.param("MIT OR " * 100_000, "unknown", id="too long"),
    ],
)
def test_license_text_is_normalized_to_an_expression(text: str, means: str) -> None:
    assert str(read(text)) == means


def test_every_spdx_id_is_recognized_inside_a_remark():
    ids = {id for id in spdx.current_ids().values() if not spdx.is_custom(id)}
    found = {id: read(f"Released under {id} (see COPYING).").licenses() for id in ids}
    assert [id for id in ids if read(id).name not in {each.name for each in found[id]}] == []


def test_random_expressions_round_trip():
    rng, ids = random.Random(1), sorted({read(id).name for id in spdx.ids()})

    def expression(names):
        if len(names) == 1:
            return Terms(names[0])
        cut = rng.randrange(1, len(names))
        parts = expression(names[:cut]), expression(names[cut:])
        return Terms(parts=parts, choice=rng.random() < 0.5)

    for _ in range(300):
        terms = expression(rng.sample(ids, rng.randint(1, 8)))
        assert read(str(terms)) == terms


def test_or_and_and_expressions_are_distinguished() -> None:
    assert read("MIT OR ISC") == Terms(parts=(Terms("MIT"), Terms("ISC")), choice=True)
    assert not read("MIT AND ISC").choice
    assert license_names.identify("MIT OR ISC") is None
