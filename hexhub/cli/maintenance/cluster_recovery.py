"""`hexhub cluster recover`: turn a stopped member into a single-node cluster."""

from __future__ import annotations

import asyncio
from dataclasses import asdict

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.diagnostics.checks_settings import warn_about_loosened
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import DATA_DIR
from hexhub.cli.maintenance.cluster import cluster
from hexhub.runtime.local.ownership import restore_ownership

MISSING_SHOWN_MAX = 20


@cluster.command("recover", target=DATA_DIR)
@example("--discard-others hub2 hub3")
@click.option(
    "--discard-others",
    is_flag=True,
    required=True,
    help="Confirm that the other members are permanently lost.",
)
@click.option(
    "--allow-missing-objects", is_flag=True, help="Recover a read replica that lacks some objects."
)
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@as_json
@click.pass_obj
def recover_cluster(
    options: Options,
    discard_others: bool,
    allow_missing_objects: bool,
    names: tuple[str, ...],
    as_json: bool,
) -> None:
    """Recover from permanent quorum loss as a single-node cluster.

    Stop this node first, and list every other voter as NAME. Writes that were not replicated to
    this node are lost. On a read replica, the objects are checked first.

    Exit code 7: the replica lacks objects, and nothing was changed.
    """
    from cluster import ClusterError, members_on_disk, recover, replicas_on_disk
    from hexhub.backup import copied_tables

    options.local.confirm_offline_change()
    directory, me = options.config.data_dir / "cluster", options.config.node_name
    if not directory.is_dir():
        raise Failed(f"{directory} does not exist: set DATA_DIR or NODE_NAME", ExitCode.NOT_FOUND)
    try:
        others = sorted(set(members_on_disk(directory)) - {me})
        replicas = set(replicas_on_disk(directory))
        voters = [name for name in others if name not in replicas]
        if sorted(set(names) - replicas) != voters:
            listed = " ".join(voters) or "none"
            raise Failed(
                f"specify exactly the other members recorded in this node's data: {listed}",
                ExitCode.INVALID,
            )
        missing = (
            _store_replica_objects(options, allow_missing_objects, as_json)
            if me in replicas
            else []
        )
        copied_tables.mark(directory)
        index, term = recover(directory, name=me)
        loosened = _find_loosened(options, voters if me in replicas else [*voters, me])
        if me not in replicas and options.config.storage_type == "local":
            missing = _report_voter_objects(options)
    except ClusterError as error:
        raise Failed(str(error), ExitCode.INVALID) from None
    finally:
        restore_ownership(options.config.data_dir)
    value = {
        "index": index,
        "term": term,
        "discarded": others,
        "missing_objects": missing,
        "loosened": loosened,
    }
    warn_about_loosened(value)
    show(
        value,
        as_json,
        f"Recovered {'the tables' if missing else 'all data'} up to index {index}, term {term}. Writes that only "
        f"{', '.join(others)} acknowledged are lost. Start this node, run `hexhub takeover`, "
        "and then join new nodes to it.",
    )


def _find_loosened(options: Options, voters: list[str]) -> list[dict[str, object]]:
    """List the settings that lapse with the other voters. A failure does not undo the recovery."""
    from cluster import ClusterError, NodeSettings
    from cluster.offline import view_on_disk
    from hexhub.domain.operations import member_settings, retained_access
    from hexhub.node.wiring.local_settings import LocalSettings
    from hexhub.schema import schema

    config = options.local.own_config if options.local.service else options.config
    me = options.config.node_name
    own = LocalSettings(config, me, hashing_key=bytes(32)).row  # no digest is used
    try:
        with view_on_disk(
            NodeSettings(name=me, directory=options.config.data_dir / "cluster"), schema
        ) as view:
            before = member_settings.Published(
                rows=member_settings.read_rows(view) | {me: own},
                voters=frozenset(voters),
                retained=retained_access.read(view),
            )
    except (ClusterError, OSError) as error:
        warn(f"the inherited settings were not checked: {error}. Review `hexhub config show`")
        return []
    return [asdict(each) for each in member_settings.find_loosened(before, [me], [me])]


def _store_replica_objects(
    options: Options, allow_missing: bool, as_json: bool
) -> list[dict[str, str]]:
    """Move a replica's objects into its storage, and list the missing ones. Raises Failed."""
    from hexhub.errors import HubError
    from hexhub.node.replica_recovery import store_objects

    config = options.config
    try:
        missing = asyncio.run(store_objects(config, allow_missing=allow_missing))
    except (HubError, OSError) as error:
        advice = ". If the bucket is lost, set a new bucket or STORAGE_TYPE=local"
        reason = f"{error}{'' if config.storage_type == 'local' else advice}"
        raise Failed(
            f"not recovered, because the storage check failed: {reason}", ExitCode.UNAVAILABLE
        ) from None
    finally:
        if config.storage_path.exists():
            restore_ownership(config.storage_path)
    listed = [asdict(each) for each in missing]
    _print_missing(listed)
    if missing and not allow_missing:
        if as_json:
            show({"missing_objects": listed}, as_json, "")
        raise Failed(
            f"this replica lacks {len(missing)} of the hub's objects; nothing was changed. Use "
            "another replica or a backup, or accept the loss with --allow-missing-objects",
            ExitCode.CORRUPT,
        )
    return listed


def _report_voter_objects(options: Options) -> list[dict[str, str]]:
    """List the objects that a recovered voter lacks. A failure does not undo the recovery."""
    from cluster import ClusterError
    from hexhub.errors import HubError
    from hexhub.node.replica_recovery import find_missing_on_voter

    config = options.config
    try:
        missing = [asdict(each) for each in asyncio.run(find_missing_on_voter(config))]
    except (ClusterError, HubError, OSError) as error:
        click.echo(
            f"Warning: the objects were not checked: {error}. Keep the other members' data until "
            "`hexhub cluster status --wait` succeeds.",
            err=True,
        )
        return []
    finally:
        if config.storage_path.exists():
            restore_ownership(config.storage_path)
    if missing:
        _print_missing(missing)
        click.echo(
            f"Warning: this node lacks {len(missing)} of the hub's objects. Before you delete "
            f"another member's data, copy the files from its STORAGE_PATH to {config.storage_path}. "
            "Otherwise, restore a backup or remove these releases.",
            err=True,
        )
    return missing


def _print_missing(missing: list[dict[str, str]]) -> None:
    for each in missing[:MISSING_SHOWN_MAX]:
        click.echo(f"missing  {each['object']}  {each['used_by']}", err=True)
    if missing[MISSING_SHOWN_MAX:]:
        click.echo(f"and {len(missing) - MISSING_SHOWN_MAX} more; --json lists all", err=True)
