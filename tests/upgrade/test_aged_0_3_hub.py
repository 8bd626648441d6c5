"""An upgrade keeps the download counts of a 0.3.0 hub, and resumes the work that it was stuck on."""

import json
import subprocess
import sys

from tests.hexhub.packages import package
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration

MEMBERS = 2500
ADD_HISTORY = """
import asyncio, os
from datetime import timedelta
from pathlib import Path
from hexhub import config
from hexhub.domain.catalog import downloads
from hexhub.domain.core import audit
from hexhub.node import app

async def main():
    async with app.open_hub(config.load(dict(os.environ), checkout=Path.cwd())) as hub:
        days = [str(hub.now().date() - timedelta(days=age)) for age in range(100, 500)]
        await hub.store.transact(downloads.add, {("hexpm", "core", "1.0.0", d): 3 for d in days})
        for _ in range(60):
            params = {"ids": ["x" * 20_000]}
            await hub.store.transact(audit.record, audit.OPERATOR, "advisory.import", params, hub.now())

asyncio.run(main())
"""


def write_large_config(path):
    """0.3.0 reads every address in each batch, so long ones exceed the limit with fewer members."""
    domain = ".".join(["department" * 5] * 2) + ".example.org"
    members = {f"member{n:04d}.{'x' * 40}@{domain}": "read" for n in range(MEMBERS)}
    path.write_text(json.dumps({"organizations": {"acme": {"members": members}}}))


def test_counts_survive_and_stuck_work_resumes(tmp_path):
    old = releases.check_out(releases.V0_3_0)
    large, small = tmp_path / "large.json", tmp_path / "small.json"
    write_large_config(large)
    small.write_text('{"reserved_names": ["acme_*"]}')
    members = start(tmp_path, 1, root=old, CLUSTER_EXPECT="1", HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        (node,) = members
        node.create_user("mara")
        node.create_organization("acme", "mara")
        node.must_publish(package("core"), node.create_key("mara"))
        assert node.stop() == 0
        subprocess.run(
            [sys.executable, "-c", ADD_HISTORY], cwd=old, env=node.environment, check=True
        )
        node.start()
        members.wait_until_healthy()
        assert node.try_command("apply", "-f", str(large)).code
        assert "another configuration" in node.try_command("apply", "-f", str(small)).text
        assert node.try_command("audit", "export").code
        assert node.request("GET", "/api/packages/core").json()["downloads"] == {"all": 1200}

        upgrade(node, members)
        wait_for_migration(members)
        until(lambda: not node.try_command("apply", "-f", str(small)).code, "an apply succeeds")
        assert node.command("export").count("@") == MEMBERS
        node.command("audit", "export", "--output", str(tmp_path / "audit.jsonl"))
        node.command("audit", "verify", str(tmp_path / "audit.jsonl"))
        assert (tmp_path / "audit.jsonl").read_text().count("advisory.import") == 60
        assert node.request("GET", "/api/packages/core").json()["downloads"] == {"all": 1200}
    finally:
        members.stop()
