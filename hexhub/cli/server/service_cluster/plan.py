"""Derives and validates one machine's cluster settings. Nothing here changes the machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path

from cluster.discovery import Peer, is_loopback, parse
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.node_files import READ_SETTINGS
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.server.service_cluster import addresses, environment_file, existing_data
from hexhub.cli.server.service_cluster.addresses import Machine
from hexhub.cli.server.service_cluster.existing_data import ExistingData
from hexhub.cli.server.service_cluster.refusal import MANUAL_SETUP, refusal
from hexhub.config import DEFAULT, Config, service_paths, sources, values
from hexhub.config.launch import Launch
from hexhub.runtime.local.nodes import RunningNode

WILDCARDS = ("0.0.0.0", "::")


@dataclass(frozen=True)
class Plan:
    joins: bool
    """Whether the settings directory is a copy of another member's."""
    data: ExistingData
    settings: Mapping[str, str]
    """This machine's values, by setting name."""
    environment: str
    """The new content of the environment file."""
    generated_secret: Path | None
    """The root secret's file, if it has yet to be copied to `shared_secret_file`."""


def shared_secret_file() -> Path:
    """The place of the root secret among the settings, which every member receives."""
    return service_paths.SETTINGS / "secret"


def build(launch: Launch, config: Config, given: str | None, *, joins: bool, starts: bool) -> Plan:
    """Plan the setup with the list `given`, or the configured one. Raises Failed or CannotStart."""
    if config.clustering_enabled:
        raise refusal(
            "with CLUSTERING_ENABLED, nodes join by discovery: unset it, or omit --cluster and --join"
        )
    if joins:
        _check_copy(config, given)
    machines = addresses.locate(_parse_members(config, given))
    own, address = addresses.find_own(machines)
    node = Options(str(config.data_dir), None, hub="")
    data = existing_data.classify(node)
    _check_data(config, data, own, joins=joins)
    settings = {
        "node_name": own.name,
        "cluster_join": ",".join(str(each.peer) for each in machines),
        **_listening_settings(config, address),
    }
    if "host" in settings or not config.on_loopback:
        settings |= _proxy_settings(config, machines)
    _check_ports(config, node.local.running, own, settings.get("host", config.host), address)
    secret = _find_generated_secret(config)
    moved = {"secret_key_base_file": str(shared_secret_file()), "secret_is_generated": "true"}
    shared = moved if secret else {}
    environment = environment_file.render(launch, config, settings | shared)
    others = [each.peer for each in machines if each.peer != own]
    if joins and starts and data.kind != "member":
        addresses.require_any_reachable(others)
    # Before the first expansion, no other machine can have this hub's settings.
    is_first_expansion = data.kind == "single" and not config.cluster_join
    if is_first_expansion and (peer := addresses.find_listening(others)):
        raise refusal(
            f"{peer} already runs a node, but this machine has a separate hub. If this machine "
            f"replaces a member of that cluster, run `hexhub cluster remove {own.name}` there. "
            f"Then {_start_empty(config, data)}. Otherwise, stop that node"
        )
    return Plan(joins, data, settings, environment, secret)


def _check_copy(config: Config, given: str | None) -> None:
    if config.secret_key_base is None or not (given or config.cluster_nodes):
        raise refusal(
            f"{service_paths.SETTINGS} lacks the cluster's root secret or member list: run "
            "`hexhub service install --cluster LIST` on a member, and copy that directory from it"
        )
    for name in READ_SETTINGS:
        if config.sources[name] != DEFAULT and not (file := getattr(config, name)).exists():
            raise refusal(f"the settings name {file}, which is missing: copy it from a member")


def _parse_members(config: Config, given: str | None) -> list[Peer]:
    try:
        configured = values.member_list(config.cluster_join) or config.cluster_nodes
        listed = configured if given is None else values.members(given)
        peers = [parse(each, config.cluster_port) for each in listed]
    except ValueError as error:
        raise refusal(f"the member list is invalid: {error}", ExitCode.USAGE) from None
    if len(peers) < 2:
        raise refusal("list every voter with --cluster, including this machine", ExitCode.USAGE)
    return peers


def _start_empty(config: Config, data: ExistingData) -> str:
    # A hub claims its backup directory, where the cluster could then create no backups.
    has_claim = isinstance(config.backup_dir, Path) and data.kind != "former"
    backups = f" and {config.backup_dir}" if has_claim else ""
    return (
        f"run `systemctl stop hexhub`, move {config.data_dir}{backups} aside, copy a member's "
        f"{service_paths.SETTINGS}, and use --join"
    )


def check_restart(config: Config) -> None:
    """Raise Failed if the service could not start again, because of another hub's settings."""
    try:
        data = existing_data.classify(Options(str(config.data_dir), None, hub=""))
    except Failed:
        return  # an upgrade or a repair must still restart it, and the start reports any mismatch
    _check_secret(config, data)


def _check_secret(config: Config, data: ExistingData) -> None:
    start_empty = _start_empty(config, data)
    if data.has_other_secret(config):
        raise refusal(
            f"the root secret in {service_paths.SETTINGS} does not match this machine's data, so "
            "the node would not start again. Do not restart it until you have restored the "
            "directory from another member or from your saved copy"
            + (f". To discard this machine's hub, {start_empty}" if data.kind == "single" else "")
        )


def _check_data(config: Config, data: ExistingData, own: Peer, *, joins: bool) -> None:
    start_empty = _start_empty(config, data)
    _check_secret(config, data)
    if data.kind == "former":
        raise refusal(f"this node is a former member. To add it again, {start_empty}")
    if joins and data.kind in ("blank", "single"):
        raise refusal(
            "this machine has a hub of its own. To expand it, as after a restore, use --cluster without --join. "
            f"To discard it, {start_empty}"
        )
    if not joins and data.kind in ("none", "waiting"):
        raise refusal(
            f"this machine has no hub. To add it to one, copy a member's {service_paths.SETTINGS} "
            "and add --join. To create one, first install the service without --cluster"
        )
    if data.kind == "blank":
        raise refusal(
            "this hub has no account, so it would wait to join another: run `hexhub user create` "
            f"first. To add this machine to another hub, {start_empty}"
        )
    if data.kind in ("single", "member") and data.name != own.name:
        raise refusal(
            f"this machine has the data of {data.name}, but is listed as {own.name}: list it as "
            f"{Peer(data.name, own.host, own.port)}"
        )


def _listening_settings(config: Config, address: str) -> dict[str, str]:
    """Retain a wildcard, and a loopback address for a proxy on each member."""
    advertises = config.sources["cluster_advertise"] != DEFAULT
    if config.host in WILDCARDS or (advertises and config.on_loopback):
        return {"cluster_advertise": address}
    if not config.on_loopback and config.host in addresses.local_addresses() - {address}:
        raise refusal(
            f"this node serves clients on {config.host}, but is listed at {address}: change the "
            f"list or HEXHUB_HOST. For a separate cluster network, {MANUAL_SETUP}"
        )
    return {"host": address} | ({"cluster_advertise": address} if advertises else {})


def _proxy_settings(config: Config, machines: Sequence[Machine]) -> dict[str, str]:
    """A proxy on loopback now connects from its member's address, and can move to any member."""
    if not any(each.is_loopback for each in config.behind_proxy):
        return {}
    hosts = [parse(each, config.cluster_port).host for each in config.cluster_nodes]
    previous = {ip_network(each) for host in hosts for each in addresses.resolve(host)}
    retained = [each for each in config.behind_proxy if each.is_loopback or each not in previous]
    members = [ip_network(address) for each in machines for address in each.addresses]
    proxies = [*(each for each in retained if each not in members), *members]
    texts = (each.network_address if each.num_addresses == 1 else each for each in proxies)
    return {"behind_proxy": ",".join(map(str, texts))}


def _check_ports(
    config: Config, running: RunningNode | None, own: Peer, host: str, address: str
) -> None:
    if own.port != config.cluster_port:
        raise refusal(
            f"this machine is listed as {own}, but its cluster port is {config.cluster_port}: "
            "omit the port, or set HEXHUB_CLUSTER_PORT"
        )
    held = (
        {running.port: running.host, running.cluster_port: running.cluster_host} if running else {}
    )
    for wanted, port in ((host, config.port), (address, config.cluster_port)):
        # The running service releases its own listeners when it restarts.
        if port not in held or (is_loopback(held[port]) and wanted == address):
            addresses.require_free(wanted, port)


def _find_generated_secret(config: Config) -> Path | None:
    if config.secret_key_base is not None:
        return None
    secret, shared = sources.read(config.secret_file, "root secret file"), shared_secret_file()
    if shared.exists() and sources.read(shared, "file").strip() != secret.strip():
        raise refusal(f"{shared} is not this hub's root secret: move that file elsewhere")
    return config.secret_file
