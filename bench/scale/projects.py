"""The CPU time of the project pages, for 500 projects with 400 dependencies each.

python -m bench.scale.projects [--projects N]
"""

from __future__ import annotations

import argparse
import asyncio
import random
import tempfile
import time
from pathlib import Path
from statistics import median

from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.support import generated_upstream
from tests.support.locks import mix_lock

PUBLIC, PRIVATE, POOL = 380, 20, 600
PASSWORD = "a long password"
GIT = f'"icons": {{:git, "https://git.example.com/acme/icons.git", "{"a" * 40}", []}}'
PAGES = (
    "/projects",
    "/orgs/acme/projects",
    "/projects?package=core0",
    "/projects?package=core0&outdated=true",
    "/orgs/acme/projects/app0",
    "/orgs/acme/projects/app1",
    "/packages/acme/core0?show=dependants",
    "/api/orgs/acme/projects",
)


async def upload(hub: hubs.TestHub, releases: dict[str, dict[str, list[str]]], count: int) -> None:
    """Every project locks `core0`. Every second one also has a Git dependency."""
    mara = await hub.user("mara", password=PASSWORD)
    await hub.organization("acme", mara)
    for number in range(PRIVATE):
        for version in ("1.0.0", "1.1.0"):
            await mara.publish(package(f"core{number}", version), repository="acme")
    private = {f"acme/core{number}": "1.0.0" for number in range(PRIVATE)}
    for number in range(count):
        names = random.Random(number).sample(sorted(releases), PUBLIC)
        public = {name: next(iter(releases[name].items())) for name in names}
        lock = mix_lock(public | private, *[GIT] * (number % 2))
        response = await mara.put(f"/api/orgs/acme/projects/app{number}/lock", data=lock)
        assert response.status == 200, response.body
    assert hub.hub.mirror is not None
    await hub.hub.mirror.read_ahead.run()
    await hub.hub.mirror.flush()


async def measure(folder: Path, upstream: generated_upstream.GeneratedUpstream, count: int) -> None:
    """The time includes the client, which runs in this process."""
    settings = {name.lower(): value for name, value in upstream.settings.items()}
    async with hubs.running(folder, **settings) as hub:
        await upload(hub, {f"lib{n}": upstream.releases(f"lib{n}") for n in range(POOL)}, count)
        browser, key = Browser(hub), await hub.key("mara", "api")
        await browser.sign_in("mara", PASSWORD)
        requests = upstream.count_requests()
        print("| page | first request | median of 7 |\n| --- | --- | --- |")
        for path in PAGES:
            samples = []
            for _ in range(7):
                began = time.process_time()
                response = await (key if path.startswith("/api/") else browser).get(path)
                samples.append((time.process_time() - began) * 1000)
                assert response.status == 200
            print(f"| `{path}` | {samples[0]:.0f} ms | {median(samples):.0f} ms |")
        assert upstream.count_requests() == requests


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--projects", type=int, default=500)
    count = parser.parse_args().projects
    with (
        tempfile.TemporaryDirectory() as name,
        generated_upstream.serving(Path(name, "upstream"), POOL) as upstream,
    ):
        asyncio.run(measure(Path(name, "hub"), upstream, count))


if __name__ == "__main__":
    main()
