"""A hub has one clock and one set of timings, and tests use them instead of patching constants."""

import ast
import gc
import re
from pathlib import Path
from types import FunctionType, ModuleType

import pytest

from hexhub import config
from hexhub.clock import Clock
from hexhub.node.background import background_tasks
from hexhub.timings import Timings
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.conftest import cluster as cluster, s3_server as s3_server

ROOT = Path(__file__).parents[2]
SYSTEM_TIME = re.compile(r"\btime\.(time|monotonic)(_ns)?\b|^from time import", re.MULTILINE)
USES_SYSTEM_TIME = {
    "clock.py": "is the clock",
    "cli/": "has no hub",
    "derived/change_counters.py": "shares the read lease with reader processes",
    "http/readers/": "runs in reader processes",
    "http/request_log.py": "runs in reader processes",
    "http/response_cache/lookup.py": "runs in reader processes",
    "runtime/local/file_limit.py": "describes the process, which outlives a hub",
    "storage/disk/local.py": "compares with file times",
    "services/garbage_collection/garbage_collection.py": "compares with file times",
    "services/integrity/table_integrity.py": "compares with the store's time",
}
PATCHED_CONSTANTS = {
    # Commands have no hub.
    "cluster_transport.RETRY_DELAYS_S",
    "job_polling.RECONNECT_INTERVAL_S",
    "source_client.WAIT_S",
    # HTTP connections outlive a hub, and reader processes share their limits.
    "bodies.BODY_S",
    "bodies.STALL_S",
    "pending_misses.WAIT_S",
    "sendfile.STALL_S",
    "server.HEAD_S",
    "server.KEEPALIVE_S",
    "serving.GOODBYE_S",
    # Units that their tests run alone.
    "group_commit.IDLE_S",
    "package_values.TIME_SLICE_S",
    "peer_discovery.FIND_S",
    "protocol.FRAME_TIMEOUT_S",
    "retries.THROTTLE_S",
    "table_scans.PAUSE_S",
    "table_scans.TIME_SLICE_S",
}


def test_only_the_listed_modules_read_the_system_time():
    source = ROOT / "hexhub"
    readers = {
        path.relative_to(source).as_posix()
        for path in source.rglob("*.py")
        if SYSTEM_TIME.search(path.read_text())
    }
    assert not {path for path in readers if not path.startswith(tuple(USES_SYSTEM_TIME))}
    assert all(any(path.startswith(each) for path in readers) for each in USES_SYSTEM_TIME)


def test_only_the_listed_timing_constants_are_patched():
    patched = set()
    for path in (ROOT / "tests/hexhub").rglob("*.py"):
        if not re.search(r'_S"', text := path.read_text()):
            continue
        for call in ast.walk(ast.parse(text)):
            if isinstance(call, ast.Call) and ast.unparse(call.func).endswith("setattr"):
                target = ".".join(ast.unparse(each).strip("'") for each in call.args[:-1])
                if target.endswith("_S"):
                    patched.add(".".join(target.split(".")[-2:]))
    assert patched == PATCHED_CONSTANTS, "advance hub.clock, or set a field of hub.timings"


def reachable(roots, kinds):
    """The instances of `kinds` that the hub's own objects, closures and containers refer to."""
    seen, found, queue = set(), set(), list(roots)
    while queue:
        each = queue.pop()
        if id(each) in seen or isinstance(each, type | ModuleType):
            continue
        seen.add(id(each))
        if isinstance(each, kinds):
            found.add(id(each))
        if isinstance(each, FunctionType):
            queue += each.__closure__ or ()
        elif type(each).__module__.partition(".")[0] in ("hexhub", "builtins", "functools"):
            queue += gc.get_referents(each)
    return found


@pytest.mark.parametrize(
    "storage",
    ["local", *(pytest.param(each, marks=pytest.mark.release) for each in ("s3", "hybrid"))],
)
async def test_every_service_uses_the_clock_of_its_hub(cluster, request, storage):
    settings = {}
    if storage != "local":
        settings = await bucket_settings(request.getfixturevalue("s3_server"), storage)
    settings |= {
        "upstream_enabled": "true",
        "offline": "true",
        "hexhub_backup_dir": "s3://backups" if settings else str(cluster._folder / "backups"),
    }
    (member,) = await cluster.form(settings)
    hub, environ = member.hub, {name.upper(): value for name, value in member.settings.items()}
    tasks = background_tasks.configured(hub, config.load(environ, checkout=member.folder))
    services = [hub, hub.lock_check, hub.backup_source(), *tasks]
    assert reachable(services, Clock | Timings) == {id(hub.clock), id(hub.timings)}
