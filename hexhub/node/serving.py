"""Runs a node: sockets, reader processes, signals, startup and graceful shutdown."""

from __future__ import annotations

import asyncio
import os
import select
import signal
import socket
from asyncio import FIRST_COMPLETED
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial

import structlog
from aiohttp.web import Server, ServerRunner, UnixSite

from cluster import ClusterError, Node
from hexhub import __version__
from hexhub.actions.cluster_membership import cluster_members
from hexhub.config import Config, check_listening, make_data_dir
from hexhub.errors import CannotStart
from hexhub.http.dispatch import Dispatcher
from hexhub.http.listening import ACCEPT_BATCH, Listener, bind, stop_handshakes
from hexhub.http.readers import supervisor
from hexhub.http.readers.handoff import ReaderContext
from hexhub.http.readers.messages import ReaderSettings
from hexhub.http.readers.supervisor import Readers
from hexhub.http.response_cache import hit_counts
from hexhub.http.response_cache.address_rules import CurrentAddressFilter
from hexhub.http.server import HttpServer
from hexhub.http.tls import Certificates
from hexhub.hub import Hub
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node.app import cancel_and_wait, open_hub, public_site, wait_until_formed
from hexhub.node.background import background_tasks
from hexhub.node.background.health_monitor import HealthMonitor
from hexhub.node.background.saved_lists import saved_lists
from hexhub.node.not_ready import NotReadyHandler
from hexhub.node.peer_discovery import advertised_address, with_free_cluster_port
from hexhub.node.reloading import SettingsReloader
from hexhub.node.startup_message import print_banner
from hexhub.runtime.local import control_socket, nodes
from hexhub.runtime.local.file_limit import raise_file_limit
from hexhub.runtime.local.mounts import network_file_system
from hexhub.runtime.task_runner import Task, TaskRunner
from hexhub.runtime.telemetry import logs
from hexhub.sites import operator as operator_site
from hexhub.storage.disk import data_directory

IN_FLIGHT_S = 20.0
"""With the other waits of a shutdown, this must fit within the supervisors' stop timeouts."""
COMMANDS_S = 3.0
CUT_OFF_S = 1.0
"""aiohttp's shutdown timeout. It applies twice: before and after a handler is canceled."""
HAND_OVER_S = 3.0
ACCEPT_S = 0.005
"""Time for the event loop to hand an accepted connection to its server."""
GOODBYE_S = 0.5
SILENT_S = 1.0
DISCOVERY_S = 5.0
"""Advice to run a single node is premature until mDNS or DNS could have found other machines."""
POLL_INTERVAL_S = 0.1
POLLS_MAX = 10


async def serve(
    config: Config,
    log: structlog.typing.FilteringBoundLogger,
    again: Callable[[], Config] | None = None,
) -> None:
    """Run a node until SIGTERM or SIGINT, then drain its requests.

    `again` rereads the settings, on SIGHUP or an operator's reload command.
    """
    check_listening(config)
    _check_port(config)
    for warning in config.warnings:
        log.warning("a setting is probably a mistake", reason=warning)
    free = with_free_cluster_port(config)
    if free.cluster_port != config.cluster_port:
        log.info(
            "the default cluster port is in use; using the next free port",
            taken=config.cluster_port,
            cluster_port=free.cluster_port,
        )
        again = partial(_keeping_port, again, config.cluster_port, free.cluster_port)
        config = free
    raise_file_limit()
    sock = bind(config.host, config.port)
    async with AsyncExitStack() as stack:
        stack.callback(sock.close)
        if config.otel_endpoint is not None:
            from hexhub.runtime.telemetry import otel  # only here: the extra may not be installed

            share = config.otel_share / 100
            stack.callback(otel.start(config.otel_endpoint, node=config.node_name, share=share))
        make_data_dir(config)
        data_directory.free_at_startup(config.data_dir, config.storage_path)
        if kind := network_file_system(config.data_dir):
            log.warning(
                "a network file system can corrupt the database: move DATA_DIR to a local disk",
                data_dir=str(config.data_dir),
                file_system=kind,
            )
        cluster_host, cluster_port = advertised_address(config)
        announcement = nodes.announce(
            config.home,
            nodes.RunningNode(
                name=config.node_name,
                pid=os.getpid(),
                host=config.host,
                port=config.port,
                url=config.url,
                data_dir=str(config.data_dir),
                cluster_host=cluster_host,
                cluster_port=cluster_port,
            ),
        )
        if announcement is not None:
            stack.callback(announcement.withdraw)
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        certificates = _certificates(config)
        reloading = SettingsReloader(config, again)
        frontend = Frontend(reloading, sock, Metrics(), log, certificates)
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, _handle_sighup, frontend)
        while not stop.is_set():
            await _serve_hub(frontend, stop)
        log.info("stopped", node=config.node_name)


def _keeping_port(again: Callable[[], Config] | None, default: int, port: int) -> Config:
    """Reread the settings, preserving the cluster port chosen at startup."""
    if again is None:
        raise CannotStart("this node cannot reload its settings")
    new = again()
    return replace(new, cluster_port=port) if new.cluster_port == default else new


def _handle_sighup(frontend: Frontend) -> None:
    """Reload certificates and settings, and renew the reader processes."""
    if frontend.certificates is not None:
        frontend.certificates.look_now.set()
    if frontend.metrics.processes.readers is not None:
        frontend.metrics.processes.readers.renew()
    frontend.reloading.on_signal()


def _certificates(config: Config) -> Certificates | None:
    if config.tls_cert is None or config.tls_key is None:
        return None
    return Certificates(config.tls_cert, config.tls_key)


@dataclass(frozen=True, slots=True)
class Frontend:
    """State that survives reopening the database: the socket, settings, metrics and log."""

    reloading: SettingsReloader
    sock: socket.socket
    metrics: Metrics
    log: structlog.typing.FilteringBoundLogger
    certificates: Certificates | None = None

    @property
    def config(self) -> Config:
        """The current settings."""
        return self.reloading.config

    def tasks(self) -> list[Task]:
        """The background tasks that run whenever the node listens, with or without tables."""
        return [] if self.certificates is None else [self.certificates.task()]


async def _serve_hub(frontend: Frontend, stop: asyncio.Event) -> None:
    """Serve until shutdown, or until this node joins or leaves a cluster."""
    config, log = frontend.config, frontend.log
    async with AsyncExitStack() as stack:
        try:
            hub = await stack.enter_async_context(
                open_hub(
                    config,
                    wait=partial(_wait_for_tables, frontend, stop),
                    linked=True,
                    reloading=frontend.reloading,
                )
            )
        except Stopped:
            return
        if not hub.state.is_unmigrated:
            await stack.enter_async_context(saved_lists(hub, config.data_dir))
        stack.push_async_callback(frontend.metrics.node.close)
        hub.findings.meter.count_requests = frontend.metrics.count_requests
        public = public_site(config, hub, frontend.metrics, log)
        routes = operator_site.router()
        operator = HttpServer(Dispatcher(hub, routes, frontend.metrics, log, trusted=True))
        readers = create_readers(frontend, hub, public)
        if not hub.state.is_unmigrated:
            await HealthMonitor(hub).check_at_startup()
        await stack.enter_async_context(_listening(frontend, public, operator, readers))
        print_banner(config, hub)
        log.info("listening", node=config.node_name, url=config.url, version=__version__)
        _warn_if_no_quorum(hub.node, log)
        await _run_until_stopped(frontend, hub, operator, stop)
        log.info("stopping" if stop.is_set() else "reopening", node=config.node_name)
        await _transfer_leadership(hub.node)
        if stop.is_set():
            await _accept_backlog(frontend.sock)
            frontend.sock.close()  # refuse new connections, so that they go to other nodes


def _warn_if_no_quorum(node: Node, log: structlog.typing.FilteringBoundLogger) -> None:
    state = node.status()
    missing = [member.name for member in node.voters() if not member.reachable]
    if missing and not state.quorum:
        log.warning(
            "no quorum; writes are rejected until more members are reachable", missing=missing
        )


async def _accept_backlog(sock: socket.socket) -> None:
    """Stop new connections and accept the queued ones, which closing would reset."""
    stop_handshakes(sock)
    queue = select.poll()
    queue.register(sock, select.POLLIN)
    for _ in range(POLLS_MAX):
        await asyncio.sleep(POLL_INTERVAL_S)
        if not queue.poll(0):
            return


@asynccontextmanager
async def _listening(
    frontend: Frontend, public: Server, operator: Server, readers: Readers | None = None
) -> AsyncIterator[None]:
    """Serve the control socket and the public socket, and drain both on exit.

    The public socket stays open, so connections queue in the kernel while the hub reopens.
    """
    data_dir = frontend.config.data_dir
    async with AsyncExitStack() as stack:
        for server in (operator, public):
            runner = ServerRunner(server, shutdown_timeout=CUT_OFF_S)
            await runner.setup()
            stack.push_async_callback(runner.cleanup)
            if server is public:
                await listen(frontend, server, readers, stack)
                continue
            with control_socket.short_path(data_dir, fresh=True) as path:
                await UnixSite(runner, path).start()
                os.chmod(path, 0o600)
            stack.callback(control_socket.remove, data_dir)
            stack.push_async_callback(_drain, server, COMMANDS_S)
        yield


async def listen(
    frontend: Frontend,
    server: Server,
    readers: Readers | None,
    stack: AsyncExitStack,
) -> None:
    """Accept connections in this process and the readers until the stack closes."""
    context = frontend.certificates.context if frontend.certificates else None
    # A batch would leave the readers idle, and they accept the connections of a busy process.
    site = Listener(server, frontend.sock.dup(), context, ACCEPT_BATCH if readers is None else 1)
    await site.start()
    stack.push_async_callback(_stop_listening, server, site, readers)
    if readers is not None:
        await readers.start()


async def _stop_listening(server: Server, site: Listener, readers: Readers | None = None) -> None:
    """Accept no more connections, and close idle ones after their next response."""
    await site.stop()
    if isinstance(server, HttpServer):
        server.disable_keepalive()
        if server.connections:
            await asyncio.sleep(GOODBYE_S)
        away = () if readers is None else (readers.drain(IN_FLIGHT_S),)
        await asyncio.gather(_drain(server, IN_FLIGHT_S), *away)
        return
    # The server that runs during startup may have accepted a connection, but not yet its request.
    with suppress(TimeoutError):
        async with asyncio.timeout(GOODBYE_S):
            await asyncio.sleep(ACCEPT_S)
            while server.connections:  # noqa: ASYNC110  aiohttp has no event for this
                await asyncio.sleep(ACCEPT_S)


def _reader_settings(config: Config) -> ReaderSettings:
    return ReaderSettings(
        config.docs_host,
        "pretty" if logs.is_pretty(config.log_format, config.log_file) else "json",
        supervisor.BYTES_MAX,
        log_file=str(config.log_file) if config.log_file else None,
        log_file_max=config.log_file_max,
        tracing=bool(config.otel_endpoint),
    )


def create_readers(frontend: Frontend, hub: Hub, server: HttpServer) -> Readers | None:
    """Create the reader process pool; None with a single worker."""
    frontend.metrics.processes.readers = None
    if frontend.config.workers == 1:
        return None
    counters = hub.topics.counters
    readers = frontend.metrics.processes.readers = Readers(
        ReaderContext(
            listener=frontend.sock,
            counters=counters,
            address_filter=CurrentAddressFilter(hub.limits, counters),
            server=server,
            tallies=frontend.metrics.tallies,
            hits=partial(hit_counts.count, hub),
            downloads=hub.download_history.add,
            lease_s=lambda: hub.store.lease_seconds,
            log_level=lambda: frontend.config.log_level,
            begin=_reader_settings(frontend.config),
        ),
        frontend.config.workers - 1,
    )
    return readers


class Stopped(Exception):
    """Shutdown was requested before the node was ready."""


async def _wait_for_tables(frontend: Frontend, stop: asyncio.Event, node: Node) -> None:
    """Serve 503 responses until this node is part of a cluster. Raises Stopped."""
    public, operator = (Server(NotReadyHandler(node, insider=each)) for each in (False, True))
    formed = asyncio.ensure_future(wait_until_formed(node))
    stopped = asyncio.ensure_future(stop.wait())
    try:
        async with _listening(frontend, public, operator), TaskRunner().running(frontend.tasks()):
            # A standalone node forms almost immediately, so delay the log message.
            ends = {formed, stopped}
            silent_s = SILENT_S if frontend.config.on_loopback else DISCOVERY_S
            done, _ = await asyncio.wait(ends, timeout=silent_s, return_when=FIRST_COMPLETED)
            if not done:
                frontend.log.info(
                    "waiting for other nodes", node=frontend.config.node_name, **_waiting_for(node)
                )
                await asyncio.wait(ends, return_when=FIRST_COMPLETED)
        if not formed.done():
            raise Stopped
    finally:
        for task in (formed, stopped):
            task.cancel()
        await asyncio.gather(formed, stopped, return_exceptions=True)


def _waiting_for(node: Node) -> dict[str, str]:
    """Log fields. A rollout waits for this pod, so it never corrects the pods that this one needs."""
    seen, namespace = node.status(), os.environ.get("POD_NAMESPACE")
    if not (namespace and seen.lacks):
        return {"waits_for": cluster_members.waiting_reason(seen)}
    label = f"app.kubernetes.io/name={seen.node.rpartition('-')[0]}"
    return {
        "waits_for": seen.waits_for,
        "advice": "after you correct a failed first installation, replace all pods: "
        f"kubectl -n {namespace} delete pod -l {label}",
    }


async def _transfer_leadership(node: Node) -> None:
    """Transfer leadership before this member stops, so that no write waits for an election."""
    if not node.leading or len(node.voters()) == 1:
        return
    with suppress(ClusterError, TimeoutError):
        async with asyncio.timeout(HAND_OVER_S):
            await node.transfer()


async def _drain(server: Server, seconds: float) -> None:
    """Wait for requests in progress, at most for this time."""
    for _ in range(int(seconds / POLL_INTERVAL_S)):
        if not (isinstance(server, HttpServer) and server.busy):
            return
        await asyncio.sleep(POLL_INTERVAL_S)


def _check_port(config: Config) -> None:
    for node in nodes.nodes(config.home):
        if node.port == config.port and node.host == config.host and node.pid != os.getpid():
            raise CannotStart(
                f"port {config.port} is in use by {node.name} (process {node.pid}): "
                "stop it, or set another PORT"
            )


async def _run_until_stopped(
    frontend: Frontend, hub: Hub, operator: HttpServer, stop: asyncio.Event
) -> None:
    loop = asyncio.get_running_loop()
    ends = [loop.create_task(event.wait()) for event in (stop, hub.reopen)]
    tasks = frontend.tasks()
    if hub.state.is_unmigrated:
        tasks.append(background_tasks.await_migration(hub, lambda: bool(operator.busy)))
    else:
        tasks += background_tasks.configured(hub, frontend.config)
    frontend.metrics.node.backups = hub.backups
    async with hub.tasks.running(tasks):
        await asyncio.wait(ends, return_when=FIRST_COMPLETED)
        if stop.is_set():
            await _leave_load_balancer(hub, frontend.config)
    for task in ends:
        await cancel_and_wait(task)


async def _leave_load_balancer(hub: Hub, config: Config) -> None:
    """Fail the health checks first, because Caddy 2.6 cannot retry a write that the port refuses."""
    hub.stopping.set()
    others = [each for each in hub.node.members()[1:] if each.reachable and not each.replica]
    if config.behind_proxy and others:
        await asyncio.sleep(hub.timings.stop_drain_s)
