"""The command `hexhub serve`, which runs a node."""

from __future__ import annotations

import gc
import sys
from functools import partial

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Options, as_json
from hexhub.cli.framework.targets import DATA_DIR
from hexhub.config import Config, service_paths
from hexhub.errors import CannotStart
from hexhub.runtime import allocator
from hexhub.storage.s3.client import check_extra


@click.command(cls=Command, target=DATA_DIR)
@example("--port 4000 --data-dir /var/lib/hexhub")
@click.option("--port", help="Port to listen on.", show_default="PORT, 4000")
@click.option("--host", help="IP address to listen on.", show_default="HEXHUB_HOST, 127.0.0.1")
@click.option("--url", help="Public URL of the hub.", show_default="HEXHUB_URL")
@click.option("--data-dir", metavar="DIR", help="The data directory.", show_default="DATA_DIR")
@click.option(
    "--join",
    metavar="NAME@HOST[:CLUSTER_PORT]",
    help="Join the cluster of this member, or of a list of members, if the node is empty.",
    show_default="CLUSTER_JOIN",
)
@click.option(
    "--dry-run", is_flag=True, help="Preview migrations, blocked releases and upgrade actions."
)
@as_json
@click.pass_obj
def serve(
    options: Options,
    port: str | None,
    host: str | None,
    url: str | None,
    data_dir: str | None,
    join: str | None,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Run a node in the foreground.

    Stop it with SIGTERM or SIGINT (Ctrl-C).
    """
    given = {"port": port, "host": host, "url": url, "data_dir": data_dir, "cluster_join": join}
    options.flags |= {name: text for name, text in given.items() if text is not None}
    if dry_run:
        from hexhub.cli.server.upgrade_preview import show_preview

        show_preview(options, as_json)
        return
    # At the default of 700, the requests in flight alone trigger one collection after another.
    gc.set_threshold(10_000)
    # Beside a busy thread, the event loop waits this long for the interpreter lock after every
    # system call. The default is 5 ms.
    sys.setswitchinterval(0.001)
    allocator.limit_arenas()
    # Imported here: no other command needs the server, and all should start quickly.
    import uvloop

    from hexhub.cli.diagnostics.checks_local import check_first_start
    from hexhub.node import serving
    from hexhub.node.event_loop import EventLoop
    from hexhub.runtime.telemetry import logs

    gc.freeze()  # modules live until the process exits
    config = _read_config(options)
    check_extra(config.storage_type, config.backup_dir)
    check_first_start(config)
    file = logs.open_file(config.log_file, config.log_file_max)
    log = logs.configure(config.log_format, config.log_level, file)
    try:
        uvloop.run(
            serving.serve(config, log, partial(_read_config, options)), loop_factory=EventLoop
        )
    except CannotStart as error:
        if logs.is_pretty(config.log_format, file):
            raise
        # A plain-text error line would break consumers of the JSON log.
        log.error("node failed to start", reason=str(error))
        sys.exit(ExitCode.FAILURE)


def _read_config(options: Options) -> Config:
    """Load this node's settings, at startup and on each reload."""
    config = options.read_config()
    service_paths.record_settings_file(config)
    return config


COMMANDS = (serve,)
