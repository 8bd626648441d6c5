"""Generates an aged hub once, and runs each scenario on a copy of it."""

from __future__ import annotations

import asyncio
import shutil
import time
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from aiohttp import ClientSession, ClientTimeout, DummyCookieJar

from hexhub.node import app
from tests.aged_hub import (
    account_steps,
    hub_steps,
    maintenance_steps,
    nodes,
    organization_steps,
    package_steps,
    removal_steps,
    sign_in_steps,
)
from tests.aged_hub.ledger import Ledger
from tests.aged_hub.site import Services, Site
from tests.hexhub import hubs, mirrors
from tests.hexhub.services.mail.servers import mail_server
from tests.ports import free_ports
from tests.support import aged_hub as aged, packages, provider
from tests.support.issuer import issuing
from tests.support.receiver import receiver

Step = Callable[[Site], Awaitable[None]]


async def disable_email(site: Site) -> None:
    """Notifications are still queued. Delivering one to every member would take minutes."""
    del site.node.settings["SMTP_URL"]
    await site.node.restart()


async def run_background_tasks(site: Site) -> None:
    await site.finish_jobs()
    await site.node.run_tasks()


DATA: Mapping[str, tuple[Step, ...]] = {
    "everyday": (
        *organization_steps.STEPS,
        *sign_in_steps.STEPS,
        *hub_steps.STEPS,
        *account_steps.STEPS,
        *package_steps.STEPS,
        run_background_tasks,
        hub_steps.let_history_expire,
    ),
    "bulk": (
        disable_email,
        hub_steps.apply_configuration,
        hub_steps.import_advisories,
        account_steps.map_groups,
        account_steps.require_sso,
        account_steps.provision,
        account_steps.move_issuer,
        removal_steps.move_and_remove,
        run_background_tasks,
    ),
    "remove": (
        removal_steps.remove_in_browser,
        run_background_tasks,
        sign_in_steps.use_test_mode,
        sign_in_steps.replace_the_last_administrator,
    ),
    "delete": (
        disable_email,
        removal_steps.delete_organization,
        run_background_tasks,
    ),
}
MAINTENANCE: Mapping[str, tuple[Step, ...]] = {
    "maintenance": (
        maintenance_steps.maintain_tables,
        maintenance_steps.check_storage,
        maintenance_steps.back_up,
        maintenance_steps.restore,
        maintenance_steps.change_membership,
        disable_email,
        maintenance_steps.rotate_secrets,
        run_background_tasks,
        maintenance_steps.migrate_storage,
    ),
}


@asynccontextmanager
async def _services(folder: Path) -> AsyncIterator[tuple[Services, dict[str, str]]]:
    """Start the servers that the hub uses, and yield them with the hub's settings."""
    keys = mirrors.make_keys(folder)
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        services = Services(
            sso=await enter(provider.providing()),
            ci=await enter(issuing()),
            receiver=await enter(receiver()),
            mailbox=await enter(mail_server()),
            upstream=await enter(hubs.running(folder / "upstream", signing_key_file=str(keys[0]))),
        )
        author = await services.upstream.user("author")
        for name in aged.DEPENDENCIES:
            await author.publish(packages.tarball(name, "1.4.0", {"mix.exs": b""}))
        port, cluster_port = free_ports(2)
        settings = {
            "NODE_NAME": "first",
            "PORT": str(port),
            "CLUSTER_PORT": str(cluster_port),
            "CLUSTERING_ENABLED": "false",
            "SECRET_KEY_BASE": "0123456789abcdef" * 4,
            "WORKERS": "1",
            "RATE_LIMITS": "false",
            "REGISTRATION": "open",
            "DEPENDENCY_CHECK": "off",
            "HEXHUB_README_PICTURES": "false",
            "HEXHUB_HOOK_HOSTS": "127.0.0.1",
            "SMTP_URL": f"smtp://127.0.0.1:{services.mailbox.port}",
        }
        others = provider.settings(services.sso) | mirrors.mirror_settings(services.upstream, keys)
        yield services, settings | {name.upper(): value for name, value in others.items()}


async def run(
    folder: Path,
    size: aged.Size,
    ledger: Ledger,
    scenarios: Iterable[tuple[Step, ...]],
) -> list[str]:
    """Run the scenarios, and return their failures. A failed step does not stop the next one."""
    failures: list[str] = []
    template, copy = folder / "template", folder / "copy"
    async with (
        _services(folder) as (services, settings),
        ClientSession(
            cookie_jar=DummyCookieJar(), timeout=ClientTimeout(nodes.PATIENCE_S)
        ) as session,
    ):
        began = time.process_time()
        async with app.open_hub(nodes.Node(copy, settings, ledger).load_config()) as hub:
            hub.auth.passwords._hasher = nodes.FAST_HASHER
            urls = {"sso_issuer": services.sso.url, "ci_issuer": services.ci.url}
            await aged.generate(hub, size, webhook_url=services.receiver.url, **urls)
        await asyncio.to_thread(copy.rename, template)
        print(f"{time.process_time() - began:6.1f} s CPU  generate")
        with ledger.watching(), nodes.instrumented():
            for steps in scenarios:
                await asyncio.to_thread(shutil.copytree, template, copy)
                node = nodes.Node(copy, settings, ledger)
                services.sso.now = node.clock.now
                try:
                    await node.start()
                    site = Site(node, size, services, session)
                    for step in steps:
                        failures += await _run_step(site, step)
                finally:
                    await node.stop()
                    await asyncio.to_thread(shutil.rmtree, copy)
    await asyncio.to_thread(shutil.rmtree, template)
    return failures + ledger.oversized()


async def _run_step(site: Site, step: Step) -> list[str]:
    site.node.ledger.step, began = step.__name__, time.process_time()
    try:
        await step(site)
    except Exception:
        site.node.faults.append(traceback.format_exc(limit=4))
    failures = [f"{step.__name__}: {fault}" for fault in site.node.faults]
    site.node.faults.clear()
    print(f"{time.process_time() - began:6.1f} s CPU  {step.__name__}{' FAILED' * bool(failures)}")
    for failure in failures:  # the remaining steps can take half an hour
        print(failure)
    return failures
