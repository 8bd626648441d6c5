"""`--data-dir` and `--config` work at any position of the command line."""

from __future__ import annotations

import asyncio

import pytest

from tests.hexhub.cli.commands import operated, run


@pytest.mark.socket_only("tests --data-dir and --config")
async def test_global_options_are_accepted_before_between_and_after_subcommands(
    tmp_path, transport
):
    async with operated(tmp_path, transport) as node:
        await node.hub.user("mara")
        config = tmp_path / "hub.toml"
        config.write_text(f'data_dir = "{node.data_dir}"\n')
        for option in (["--data-dir", str(node.data_dir)], [f"--config={config}"]):
            for position in range(3):
                words = ["user", "list"]
                words[position:position] = option
                output = await asyncio.to_thread(run, *words, environ={})
                assert "mara" in output.out, (words, output.err)
        assert (await node("user", "list", "--data-dir", str(tmp_path / "none"))).code == 6
