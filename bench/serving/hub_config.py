"""Growth of hub.yaml parsing up to the API's size limit, and the event loop's longest stall meanwhile.

python -m bench.serving.hub_config
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

from hexhub.domain.hub_config.rule_validation import rule_problem
from hexhub.errors import Malformed
from hexhub.formats.configuration import hub_config_file
from hexhub.sites.api.hub_config import SIZE_MAX

INPUTS: dict[str, Callable[[int], str]] = {
    "rules": lambda size: "rules:\n" + "".join(f"- deny pkg_{n:08}\n" for n in range(size // 20)),
    "tiny items": lambda size: "reserved_names: [" + "a," * (size // 2) + "]",
    "blank lines": lambda size: "\n" * size + "{}",
    "nesting": lambda size: "[" * size,
    "aliases": lambda size: f"reserved_names: [&a {'x' * (size // 2)}{', *a' * (size // 8)}]",
}


def parse(text: str) -> str:
    started, outcome = time.thread_time(), "read"
    try:
        hub_config_file.read(text, check_rule=rule_problem)
    except Malformed:
        outcome = "refused"
    return f"{outcome:8} {(time.thread_time() - started) * 1000:7.0f} ms CPU"


async def measure() -> None:
    parse("rules: [retired]")  # imports
    for name, generate in INPUTS.items():
        for size in (SIZE_MAX // 100, SIZE_MAX // 10, SIZE_MAX):
            parsing, stall = asyncio.create_task(asyncio.to_thread(parse, generate(size))), 0.0
            while not parsing.done():
                before = time.monotonic()
                await asyncio.sleep(0.001)
                stall = max(stall, time.monotonic() - before)
            print(f"{name:12} {size:9,} B  {parsing.result()}  stall {stall * 1000:4.0f} ms")


if __name__ == "__main__":
    asyncio.run(measure())
