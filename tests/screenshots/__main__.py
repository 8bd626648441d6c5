"""Regenerate docs/screenshots.

    python -m tests.screenshots CLONES [--only NAME ...] [--serve]

CLONES is a folder with clones of the packages that `example.MIRRORED` names, such as CLONES/plug.
With `--serve` the hub stays up to be looked at, until Ctrl-C.
"""

from __future__ import annotations

import argparse
import asyncio
import base64
import tempfile
from dataclasses import dataclass
from pathlib import Path

from playwright.async_api import Browser, async_playwright

from tests.end_to_end.browser.conftest import CHROMIUM, FLAGS
from tests.screenshots import filling
from tests.support.node import PASSWORD

FOLDER = Path(__file__).resolve().parents[2] / "docs/screenshots"
WIDE, NARROW = (1280, 800), (390, 800)
SETTLE_MS = 1000


@dataclass(frozen=True)
class Picture:
    """A screenshot, `NAME-THEME[-narrow].webp`. With `signed_in`, it shows mara's view."""

    name: str
    path: str
    signed_in: bool = True

    @property
    def theme(self) -> str:
        return "dark" if "-dark" in self.name else "light"

    @property
    def size(self) -> tuple[int, int]:
        return NARROW if self.name.endswith("-narrow") else WIDE


PICTURES = (
    Picture("home-light", "/", signed_in=False),
    Picture("home-dark-narrow", "/", signed_in=False),
    Picture("package-light", "/packages/acme/acme_ui"),
    Picture("package-dark-narrow", "/packages/acme/acme_ui"),
    Picture("search-dark", "/packages?search=plug", signed_in=False),
    Picture("docs-light", "/docs", signed_in=False),
    Picture("diff-dark", "/diff/plug/1.18.2..1.19.2", signed_in=False),
    Picture("file-dark", "/packages/plug/1.19.2/files/lib/plug/builder.ex", signed_in=False),
    Picture("setup-light", "/setup?repository=acme"),
    Picture("setup-light-narrow", "/setup?repository=acme"),
    Picture("help-light-narrow", "/help/publishing", signed_in=False),
    Picture("keys-dark", "/dashboard/keys"),
    Picture("organization-light", "/orgs/acme"),
    Picture("policies-light", "/orgs/acme?show=policies"),
    Picture("admin-light", "/admin"),
)


async def take(browser: Browser, picture: Picture) -> None:
    """Open the page, and save its screenshot."""
    width, height = picture.size
    context = await browser.new_context(
        base_url=f"https://{filling.HOST}",
        ignore_https_errors=True,
        color_scheme=picture.theme,
        viewport={"width": width, "height": height},
    )
    page = await context.new_page()
    if picture.signed_in:
        await page.goto("/login")
        await page.fill("input[name=username]", "mara")
        await page.fill("input[name=password]", PASSWORD)
        await page.click("main button")
        await page.wait_for_url(lambda address: "/login" not in address)
    await page.goto(picture.path)
    await page.get_by_text("still being rendered").wait_for(state="detached")
    await page.wait_for_timeout(SETTLE_MS)
    devtools = await context.new_cdp_session(page)
    shot = await devtools.send("Page.captureScreenshot", {"format": "webp", "quality": 85})
    (FOLDER / f"{picture.name}.webp").write_bytes(base64.b64decode(shot["data"]))
    await context.close()


async def run(clones: Path, only: list[str], serve: bool) -> None:
    """Fill a hub, and then take the screenshots or leave it running."""
    with tempfile.TemporaryDirectory() as folder:
        async with filling.filled(Path(folder), clones) as (node, port):
            if serve:
                print(f"{node.url}; as https://{filling.HOST} at port {port}", flush=True)
                await asyncio.Event().wait()
            rule = f"--host-resolver-rules=MAP {filling.HOST}:443 127.0.0.1:{port}"
            async with async_playwright() as playwright:
                browser = await playwright.chromium.launch(
                    executable_path=CHROMIUM, args=[*FLAGS, rule]
                )
                for picture in PICTURES:
                    if not only or picture.name in only:
                        await take(browser, picture)
                await browser.close()


def main() -> None:
    """Read the arguments."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("clones", type=Path)
    parser.add_argument("--only", nargs="*", default=[], metavar="NAME")
    parser.add_argument("--serve", action="store_true")
    given = parser.parse_args()
    asyncio.run(run(given.clones, given.only, given.serve))


if __name__ == "__main__":
    main()
