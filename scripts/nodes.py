"""The Python part of cluster.sh: start --detach, stop, status, join, promote, demote and leave.

Exit codes: 0 success, 1 failed or unhealthy, 2 usage, 3 no node running (status), 130 interrupted.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import time
from dataclasses import asdict
from pathlib import Path
from typing import Any

from hexhub.config import DEFAULT, Config, load, make_data_dir
from hexhub.errors import CannotStart
from hexhub.health.service_state import ServiceState
from hexhub.runtime.local import control_socket
from hexhub.runtime.local.nodes import RunningNode, Watch, list_crashed, nodes, watch

ROOT = Path(__file__).resolve().parent.parent
HOME = ROOT / "data"

START_S = 60.0
STOP_S = 35.0
BANNER_S = 30.0
DISCOVERY_S = 5.0
"""How long a node on a network gets to discover other machines, before it counts as alone."""
POLL_S = 0.02
PROBE_S = 5.0
JOIN_S = 300.0
"""Long, because a joining node first copies the cluster's data."""
SHOWN_LINES = 40
NEEDS_OPERATOR = re.compile(
    r"\d+ (more|fresh) node|a (cluster to|single cluster|response from)|the leader's data"
    r"|unique node names"
)
"""A node that waits for one of these has no banner until another node is started or stopped."""


def main(arguments: list[str]) -> int:
    """Run one command; errors are one line on standard error."""
    replica = "--replica" in arguments
    try:
        match [each for each in arguments if each != "--replica"]:
            case ["start"]:
                return start(load(os.environ, checkout=ROOT))
            case ["stop"]:
                return stop_named(load(os.environ, checkout=ROOT))
            case ["stop", "--all"]:
                return stop(nodes(HOME))
            case ["status"]:
                return status(as_json=False)
            case ["status", "--json"]:
                return status(as_json=True)
            case ["join", target]:
                return join(load(os.environ, checkout=ROOT), target, discard=None, replica=replica)
            case ["join", target, "--force", "--discard", name]:
                return join(load(os.environ, checkout=ROOT), target, discard=name, replica=replica)
            case ["promote" | "demote" as verb]:
                return change_role(load(os.environ, checkout=ROOT), verb, None)
            case ["promote" | "demote" as verb, name]:
                return change_role(load(os.environ, checkout=ROOT), verb, name)
            case ["leave"]:
                return leave(load(os.environ, checkout=ROOT))
            case ["leave", "--skip-copy" as option]:
                return leave(load(os.environ, checkout=ROOT), option)
            case _:
                return _error("invalid arguments; see ./scripts/cluster.sh help", code=2)
    except CannotStart as refused:
        return _error(str(refused))
    except OSError as error:
        return _error(str(error))


def _error(words: str, code: int = 1) -> int:
    print(f"error: {words}", file=sys.stderr)
    return code


# start


def start(config: Config) -> int:
    """Run `hexhub serve` in the background and wait until it responds."""
    for node in nodes(HOME):
        if Path(node.data_dir) == config.data_dir:
            return _report_already_running(node, config)
    is_new = not (config.data_dir / "cluster").exists()
    make_data_dir(config)
    log = _log(config)
    with log.open("ab") as output:
        before = output.tell()
        process = subprocess.Popen(
            [ROOT / ".venv" / "bin" / "hexhub", "serve"],
            cwd=ROOT,
            env=os.environ | {"HEXHUB_LOG_FILE": str(log)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
    _pid_file(config.data_dir).write_text(f"{process.pid}\n")
    try:
        running = _wait_until_live(process)
        if running is not None:
            _wait_for_banner(config, process, running, log, before)
            if config.clustering_enabled and is_new and (config.data_dir / "first-run").exists():
                _wait_for_formation(running, config.cluster_expect)
    except KeyboardInterrupt:
        process.terminate()
        return 130
    if running is None:
        return _report_failed_start(config, process, _read_log_from(log, before))
    _print_banner(config, running, _read_log_from(log, before))
    return 0


def _report_already_running(running: RunningNode, config: Config) -> int:
    here = f"{running.name} already runs at {running.url} (pid {running.pid})"
    if running.port != config.port:
        return _error(f"{here}: stop it first, or set another NODE_NAME")
    if _http_status(running, "/health/live") != 200:
        return _error(f"{here} but is not responding")
    print(here)
    return 0


def _wait_until_live(process: subprocess.Popen[bytes]) -> RunningNode | None:
    """Return the node once it is live; None if it exits or START_S elapses."""
    deadline = time.monotonic() + START_S
    while process.poll() is None and time.monotonic() < deadline:
        for running in nodes(HOME):
            # Compare the PID, because another process may be listening on the port.
            if running.pid == process.pid and _http_status(running, "/health/live") == 200:
                return running
        time.sleep(POLL_S)
    return None


def _wait_for_banner(
    config: Config, process: subprocess.Popen[bytes], running: RunningNode, log: Path, offset: int
) -> None:
    """A node is live before its tables are ready. Only then does it create the first-run link."""
    deadline = time.monotonic() + BANNER_S
    discovered_at = time.monotonic() + (0 if config.on_loopback else DISCOVERY_S)
    while process.poll() is None and time.monotonic() < deadline:
        if any(line.startswith("HexHub ") for line in _read_log_from(log, offset)):
            _http_status(running, "/health/live")  # it responds after printing the last line
            return
        wanted = _cluster(running).get("waiting_for", "")
        if NEEDS_OPERATOR.match(wanted) and time.monotonic() >= discovered_at:
            return
        time.sleep(POLL_S)


def _wait_for_formation(running: RunningNode, expected: int) -> None:
    """The nodes of a new cluster join one at a time, and the next command may need all of them."""
    deadline = time.monotonic() + BANNER_S
    while time.monotonic() < deadline:
        names = {running.name, *_members(running)}
        local = (node for node in nodes(HOME) if node.name in names)
        if len(names) >= expected and all(_health(node) == "healthy" for node in local):
            return
        time.sleep(POLL_S)


def _report_failed_start(config: Config, process: subprocess.Popen[bytes], lines: list[str]) -> int:
    if process.poll() is None:
        process.terminate()
        why = f"did not respond within {START_S:.0f} s"
    else:
        why = f"exited with code {process.returncode}"
    _pid_file(config.data_dir).unlink(missing_ok=True)
    for line in lines[-SHOWN_LINES:]:
        print(_reason(line), file=sys.stderr)
    return _error(f"{config.node_name} {why}; its log is {_log(config)}")


def _reason(line: str) -> str:
    """Return the `reason` field of a JSON log line, or else the line itself."""
    try:
        return str(json.loads(line)["reason"])
    except (ValueError, KeyError, TypeError):
        return line


def _print_banner(config: Config, running: RunningNode, lines: list[str]) -> None:
    """Print the startup banner with the first-run link, which the node never logs."""
    words = [line for line in lines if not line.startswith("{")]
    first = config.data_dir / "first-run"
    link = first.read_text().strip() if first.is_file() else ""
    for line in words[:SHOWN_LINES]:
        print(line.replace(f"the link in {first}", link))
    log = _log(config)
    print(f"{running.name} runs at {running.url} (pid {running.pid}, log {log})")
    if wanted := _cluster(running).get("waiting_for"):
        print(f"Waiting for {wanted}")
    _print_problems(running)


def _print_problems(running: RunningNode) -> None:
    """Print this node's problems. Nodes start one at a time, so a missing quorum is not one yet."""
    bad = [each for each in _run_checks(running) if each["level"] == "bad"]
    if any(each["cause"] == "no_quorum" for each in bad):
        print("Waiting for a quorum: start the other voters")
    explained = {"no_quorum"} | {each["cause"] for each in bad if not each["summary"]} - {""}
    for each in bad:
        is_own = running.name in each["members"] if each["members"] else not each["summary"]
        if is_own and not (each["summary"] and each["cause"] in explained):
            print(f"Problem: {each['check']}: {each['message']}\n  Next step: {each['fix']}")


def _run_checks(running: RunningNode) -> list[dict[str, Any]]:
    """Return fresh findings. A node without a cluster has none."""
    deadline, path = time.monotonic() + PROBE_S, "/findings?renew=true"
    folder = Path(running.data_dir)
    try:
        while True:
            code, value = control_socket.request(folder, "GET", path, timeout_s=PROBE_S)
            if code != 200:
                return []
            if not value["renewing"] or time.monotonic() > deadline:
                return list(value["findings"])
            path = "/findings"
            time.sleep(POLL_S)
    except (OSError, ValueError) as error:
        print(f"The node's checks could not be read ({error}): run hexhub doctor")
        return []


def _log(config: Config) -> Path:
    """The file that receives the node's log and output. The node rotates it."""
    return config.log_file or config.data_dir / "hexhub.log"


def _read_log_from(log: Path, offset: int) -> list[str]:
    with log.open("rb") as file:
        # A shorter file means that the log was rotated.
        file.seek(offset if offset <= os.fstat(file.fileno()).st_size else 0)
        return file.read(1 << 20).decode(errors="replace").splitlines()


def _pid_file(data_dir: Path) -> Path:
    return data_dir / "hexhub.pid"


# stop


def stop_named(config: Config) -> int:
    """Stop the node of NODE_NAME. If DATA_DIR is set, stop only the node that uses it."""
    named = [node for node in nodes(HOME) if node.name == config.node_name]
    if not named:
        print(f"{config.node_name} is not running")
        return 0
    if len(named) > 1:
        here = [node for node in named if Path(node.data_dir) == config.data_dir]
        if not here:
            places = ", ".join(node.data_dir for node in named)
            return _error(f"several nodes are called {config.node_name}: set DATA_DIR ({places})")
        named = here
    elif config.sources["data_dir"] != "default" and (
        Path(named[0].data_dir).resolve() != config.data_dir.resolve()
    ):
        return _error(
            f"{config.node_name} runs in {named[0].data_dir}, not in {config.data_dir}: "
            "correct or unset DATA_DIR to stop it"
        )
    return stop(named)


def stop(running: list[RunningNode]) -> int:
    """Send SIGTERM to all of these nodes, and wait until they exit."""
    if not running:
        print("no node runs from this checkout")
    watches = [seen for node in running if (seen := watch(HOME, node)) is not None]
    for seen in watches:
        # The PID cannot have been reused: its process still holds the node's lock.
        with contextlib.suppress(ProcessLookupError):
            os.kill(seen.running.pid, signal.SIGTERM)
    deadline = time.monotonic() + STOP_S
    return max((_wait_for_exit(seen, deadline) for seen in watches), default=0)


def _wait_for_exit(seen: Watch, deadline: float) -> int:
    with seen:
        node = seen.running
        while not seen.ended():
            if time.monotonic() > deadline:
                return _error(f"{node.name} (pid {node.pid}) did not stop within {STOP_S:.0f} s")
            time.sleep(POLL_S)
        _pid_file(Path(node.data_dir)).unlink(missing_ok=True)
        print(f"{node.name} stopped")
        return 0


# status


def status(*, as_json: bool) -> int:
    """Show every node of this checkout with its health."""
    found = [(node, _health(node), _cluster(node)) for node in nodes(HOME)]
    found += [
        (node, "stopped", {}) for node in _stopped_members([cluster for _, _, cluster in found])
    ]
    found.sort(key=lambda row: row[0].name)
    # Scripts rely on a process ID in each row, and on exit code 0 after a clean stop.
    registered = [row for row in found if row[0].pid]
    if as_json:
        shown = [
            cluster | asdict(node) | {"health": health} for node, health, cluster in registered
        ]
        print(json.dumps(shown, indent=2))
    elif not found:
        print("no node runs from this checkout")
    else:
        # Scripts expect one line for each node on standard output.
        views = _describe_service({node.name: cluster for node, _, cluster in found if cluster})
        print(*views, sep="\n", file=sys.stderr)
        for node, health, cluster in found:
            process = f"{node.url}  pid {node.pid}  " if node.pid else ""
            print(
                f"{node.name:<16} {health:<14} {_format_role(cluster):<24} {process}{node.data_dir}"
            )
            if cluster.get("waiting_for"):
                print(f"{'':<16} waits for {cluster['waiting_for']}")
            for address, why in cluster.get("refused", {}).items():
                print(f"{'':<16} no link with the node at {address}: {why}")
    if not found:
        return 3
    return 0 if all(health == "healthy" for _, health, _ in registered) else 1


def _describe_service(clusters: dict[str, dict[str, Any]]) -> list[str]:
    """Return one line for each view: the nodes may be separate hubs, or partitioned."""
    views: dict[str, list[str]] = {}
    for name, each in clusters.items():
        views.setdefault(ServiceState.from_status(each).describe(), []).append(name)
    if len(views) > 1:
        return [f"{', '.join(names)}: {text}" for text, names in views.items()]
    return list(views) or [ServiceState().describe()]


def _stopped_members(clusters: list[dict[str, Any]]) -> list[RunningNode]:
    """Stopped or killed nodes of this checkout that a running cluster still lists as members."""
    members = [member for cluster in clusters for member in cluster.get("members", [])]
    running = {node.name for node in nodes(HOME)}
    hosts = {each["name"]: (each.get("address") or "").rpartition(":")[0] for each in members}
    own_hosts = {hosts[name] for name in running if hosts.get(name)}
    # Peers report a member as reachable for a few seconds after it has stopped.
    named = {
        each["name"]
        for each in members
        if not each["reachable"] or hosts[each["name"]] in own_hosts
    }
    # A node that stops cleanly withdraws its registration.
    unregistered = named - running
    found = {name: RunningNode(name, 0, "", 0, "", str(HOME / name)) for name in unregistered}
    found |= {node.name: node for node in list_crashed(HOME) if node.name in named}
    return [node for node in found.values() if Path(node.data_dir).is_dir()]


def _format_role(cluster: dict[str, Any]) -> str:
    """Format a node's role and cluster size."""
    members = cluster.get("members")
    if not members:
        return "-"
    return f"{cluster.get('role')} of {len(members)} member{'s' if len(members) > 1 else ''}"


def _cluster(node: RunningNode) -> dict[str, Any]:
    """Fetch the node's status, in the format of `/api/cluster/status`; empty on failure."""
    try:
        _, value = control_socket.request(Path(node.data_dir), "GET", "/cluster", timeout_s=PROBE_S)
    except (OSError, ValueError):
        return {}
    return value if isinstance(value, dict) and "members" in value else {}


def _health(node: RunningNode) -> str:
    """Return `healthy`, `not ready` or `no answer`, based on the readiness probe."""
    ready = _http_status(node, "/health/ready")
    if ready is None:
        return "no answer"
    return "healthy" if ready == 200 else "not ready"


def _http_status(node: RunningNode, path: str) -> int | None:
    """The HTTP status of a GET request; None if the request fails."""
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(node.host, node.host)
    # The URL may be a proxy's, so it does not show whether the node itself serves TLS. The
    # certificate is for the public host name, and cannot be verified here.
    unverified = ssl._create_unverified_context()
    for connection in (
        http.client.HTTPConnection(host, node.port, timeout=PROBE_S),
        http.client.HTTPSConnection(host, node.port, timeout=PROBE_S, context=unverified),
    ):
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        except TimeoutError:
            break
        except (OSError, http.client.HTTPException):
            continue
        finally:
            connection.close()
    return None


# join, promote, demote, leave


def join(config: Config, target: str, *, discard: str | None, replica: bool) -> int:
    """Join nodes of this checkout to the cluster of `target`, one at a time.

    NODE_NAME or PORT selects a node. By default, every node that is not yet a member joins.
    """
    chosen, told = _select_nodes(config)
    if not chosen:
        return _error("no such node runs from this checkout" if told else NO_NODES)
    wanted = target.partition("@")[0]
    if not told:
        chosen = [node for node in chosen if node.name != wanted]
    worst = 0
    for node in chosen:
        if wanted in _members(node):
            if replica and told and _cluster(node).get("role") != "replica":
                worst = _error(f"{node.name} is already a voter: use `cluster.sh demote`")
            else:
                print(f"{node.name} is a member of the cluster of {wanted}")
        else:
            body: dict[str, Any] = {"target": target, "discard": discard}
            if replica:
                body["replica"] = True
            code = _post(node, "/cluster/join", body) or _wait_for_membership(node)
            if code == 0:
                print(f"{node.name} joined {wanted}" + (" as a read replica" if replica else ""))
                if (
                    not replica
                    and _cluster(node).get("empty_start", {}).get(node.name) == "creates"
                ):
                    hint = "set HEXHUB_CLUSTER_JOIN to the list of all voters on each of them"
                    print(f"note: {hint}, or an emptied one starts a new hub", file=sys.stderr)
            worst = max(worst, code)
    return worst


def _wait_for_membership(node: RunningNode) -> int:
    """Wait until the node has restarted with the cluster's data and has become a member."""
    deadline = time.monotonic() + JOIN_S
    while time.monotonic() < deadline:
        state = _cluster(node)
        if state.get("quorum") and state["role"] != "joining" and len(state["members"]) > 1:
            return 0
        time.sleep(POLL_S)
    return _error(f"{node.name} copied the data, but has not become a member yet")


def change_role(config: Config, verb: str, name: str | None) -> int:
    """Promote or demote the member `name`, by default the node selected by NODE_NAME or PORT."""
    chosen, told = _select_nodes(config)
    # The nodes of a checkout may belong to different clusters, so never pick one arbitrarily.
    chosen = [node for node in chosen if node.name == name] or chosen
    if len(chosen) > 1:
        return _error("several nodes are running: select one with NODE_NAME", code=2)
    if not chosen:
        return _error("no such node runs from this checkout" if told else NO_NODES)
    (node,) = chosen
    return _change_member(node, verb, name or node.name)


def _change_member(node: RunningNode, *arguments: str, stdout: int | None = None) -> int:
    """Run the CLI, which reports progress while objects are copied, and lists lost releases."""
    done = subprocess.run(
        [ROOT / ".venv" / "bin" / "hexhub", "--data-dir", node.data_dir, "cluster", *arguments],
        stdout=stdout,
        cwd=ROOT,
        env=os.environ | {"HEXHUB_HUB": ""},  # this script never acts on a remote hub
        check=False,
    )
    return 1 if done.returncode else 0


def leave(config: Config, *options: str) -> int:
    """Remove the node selected by NODE_NAME or PORT from its cluster."""
    chosen, told = _select_nodes(config)
    if len(chosen) > 1:
        return _error("several nodes are running: select one with NODE_NAME", code=2)
    if not chosen:
        return _error("no such node runs from this checkout" if told else NO_NODES)
    (node,) = chosen
    code = _change_member(node, "leave", *options, stdout=subprocess.DEVNULL)
    if code == 0:
        print(f"{node.name} left its cluster")
    return code


def _error_message(value: Any) -> str:
    if not isinstance(value, dict):
        return ""
    errors = value.get("errors")
    if isinstance(errors, dict):
        return "; ".join(f"{field} {text}" for field, text in errors.items())
    return str(value.get("message", ""))


NO_NODES = "no node runs from this checkout: start one first"


def _select_nodes(config: Config) -> tuple[list[RunningNode], bool]:
    """Return the nodes selected by the environment (default: all), and whether it set a filter."""
    named = {name for name, source in config.sources.items() if source != DEFAULT}
    wanted = [
        node
        for node in nodes(HOME)
        if ("node_name" not in named or node.name == config.node_name)
        and ("port" not in named or node.port == config.port)
        and ("data_dir" not in named or Path(node.data_dir) == config.data_dir)
    ]
    return wanted, bool(named & {"node_name", "port", "data_dir"})


def _members(node: RunningNode) -> list[str]:
    """The names of the members of a node's cluster, other than itself."""
    state = _cluster(node)
    members = [] if state.get("removed") else state.get("members", [])  # it retains the old list
    return [member["name"] for member in members if member["name"] != node.name]


def _post(node: RunningNode, path: str, body: dict[str, Any]) -> int:
    """POST to a node's control socket, print any error, and return an exit code."""
    try:
        code, value = control_socket.request(
            Path(node.data_dir), "POST", path, body, timeout_s=JOIN_S
        )
    except (OSError, ValueError) as error:
        return _error(f"{node.name} is not responding: {error}")
    if code >= 400:
        return _error(f"{node.name}: {_error_message(value) or code}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
