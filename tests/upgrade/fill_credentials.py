"""Adds a history of CI job keys and tokens, as a stopped member. Runs with its release's code."""

import asyncio
import os
import secrets
import sys
from datetime import timedelta
from pathlib import Path

from msgspec.structs import replace

from hexhub import config
from hexhub.node import app
from hexhub.schema import Key, Provenance, Token


def put_all(tx, rows):
    for row in rows:
        tx.put(row)


async def main(owner, job_keys, tokens):
    async with app.open_hub(config.load(os.environ, checkout=Path.cwd()), linked=True) as hub:
        await hub.store.barrier()
        with hub.store.view() as view:
            key, token = (next(view.find(table, "owner", owner)) for table in (Key, Token))
        past = hub.now() - timedelta(days=2)
        job = replace(key, owner="org:acme", provenance=Provenance(kind="ci"), created_at=past)
        job = replace(job, updated_at=past, revoke_at=past + timedelta(minutes=30))
        rows = [
            replace(job, lookup=secrets.token_hex(16), name=f"job {n}") for n in range(job_keys)
        ]
        # These sort first, so that the real token is rewritten last.
        rows += [replace(token, jti=f"!{n}") for n in range(tokens)]
        for at in range(0, len(rows), 1000):
            await hub.store.transact(put_all, rows[at : at + 1000])


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], *map(int, sys.argv[2:])))
