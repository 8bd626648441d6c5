"""Each notice appears once, with the same text, in every interface that can cause it."""

import pytest

from hexhub.domain.core.change_notices import NoticeKind
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.notices.notice_interfaces import PASSWORD, Interfaces
from tests.hexhub.cli.notices.notice_table import QUIET, ROWS, publish, run
from tests.hexhub.packages import package
from tests.support import provider
from tests.support.source_registry import PEM, Registry


@pytest.fixture(scope="module")
def upstream():
    registry = Registry("hexpm")
    registry.add(package("jason"))
    with registry.build().serve() as url:
        yield url


@pytest.fixture
async def via(tmp_path, upstream):
    (key := tmp_path / "public.pem").write_bytes(PEM)
    async with (
        provider.providing() as sso,
        operated(
            tmp_path,
            upstream_enabled="true",
            upstream_url=upstream,
            upstream_public_key_file=str(key),
            **provider.settings(sso),
        ) as node,
    ):
        hub = node.hub
        mara = await hub.user("mara", admin=True, password=PASSWORD)
        await hub.user("vera")
        await hub.user("olaf", password=PASSWORD)
        await hub.organization("acme", mara, vera="admin")
        via = Interfaces(node, mara, await hub.key("mara", "admin", "hub"))
        await perform(via, publish("core"), publish("acorn", "hexpm"))
        yield via
        assert not hub.undocumented()


async def perform(via, *steps):
    """Return the notices of the last step."""
    notices = None
    for step in steps:
        via.hub.clock.advance(1)
        notices = await (step(via) if callable(step) else getattr(via, step[0])(*step[1:]))
    return notices


def test_every_notice_has_a_row():
    # OMITTED counts the notices beyond an interface's size limit (`test_removals_everywhere.py`).
    assert {row.kind for row in ROWS} == set(NoticeKind) - {NoticeKind.OMITTED}


@pytest.mark.parametrize(
    ("row", "change"),
    [
        pytest.param(
            row,
            change,
            id=f"{row.kind.name.lower()}-{change.__name__ if callable(change) else change[0]}",
            marks=pytest.mark.release if at else pytest.mark.extended,
        )
        for row in ROWS
        for at, change in enumerate(row.changes)
    ],
)
async def test_a_notice_is_the_same_in_every_interface(via, row, change):
    await perform(via, *row.given)
    expected = via.expand(row.line)
    (notice,) = await perform(via, change)
    # The public API uses Hex's message header, except for the released `warnings` of a new key.
    is_public = not callable(change) and change[0].startswith("public_api")
    if is_public and row.kind is not NoticeKind.MISSING_DEPENDENCY:
        text = expected.partition(": ")[2].removesuffix(".")
        assert notice.startswith("header: ")
        assert (notice.endswith(text), notice.count(text)) == (True, 1), notice
    else:
        assert notice == expected


@pytest.mark.extended
@pytest.mark.parametrize("name", QUIET)
async def test_correct_use_has_no_notice(via, name):
    assert await perform(via, *QUIET[name]) == []


@pytest.mark.extended
async def test_an_outside_owner_does_not_learn_an_organizations_administrators(via):
    await perform(
        via,
        ("public_api", "PUT /packages/acorn/owners/acme", {"transfer": True}),
        run("package add-owner hexpm/acorn olaf"),
    )
    await via.browser.sign_in("olaf", PASSWORD)
    page = await via.post("/manage/hexpm/acorn/approvals", {"approvals": "2"})
    assert (page.status, "vera" in page.text) == (403, False)
