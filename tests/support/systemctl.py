#!/usr/bin/python3
"""A stand-in for systemctl inside `DebianMachine`, where systemd does not run.

It applies a unit's user, environment, umask, state directory and writable paths. As with
`Type=exec`, `start` returns before the service is ready. It shares no code with HexHub.
"""

import os
import pwd
import shlex
import signal
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

RUN = Path("/run/units")
VERBS = ("daemon-reload", "disable", "enable", "reload", "restart", "show", "start", "stop")
PROTECTED = ("/etc", "/opt", "/srv", "/var")


def read_unit(name):
    folders = (Path("/etc/systemd/system"), Path("/lib/systemd/system"))
    file = next(file for folder in folders if (file := folder / f"{name}.service").exists())
    unit = defaultdict(list)
    for line in file.read_text().splitlines():
        key, _, value = line.partition("=")
        unit[key].append(value)
    return unit


def environment(unit, user):
    variables = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": user.pw_dir, "USER": user.pw_name}
    words = [word for line in unit["Environment"] for word in shlex.split(line)]
    words += [f"STATE_DIRECTORY=/var/lib/{name}" for name in unit["StateDirectory"]]
    for file in (Path(name.removeprefix("-")) for name in unit["EnvironmentFile"]):
        words += shlex.split(file.read_text(), comments=True) if file.exists() else []
    return variables | dict(word.split("=", 1) for word in words)


def spawn(name, directive):
    unit = read_unit(name)
    user = pwd.getpwnam(unit["User"][-1])
    writable = [shlex.split(path.removeprefix("-"))[0] for path in unit["ReadWritePaths"]]
    for folder in (Path("/var/lib", each) for each in unit["StateDirectory"]):
        folder.mkdir(mode=0o700, exist_ok=True)
        writable.append(str(folder))
        if folder.stat().st_uid != user.pw_uid:  # systemd looks only at the top directory
            subprocess.run(["chown", "-R", f"{user.pw_name}:", folder], check=True)
    steps = []
    if unit["ProtectSystem"] == ["strict"]:
        steps += [["mount", "--bind", path, path] for path in writable if os.path.exists(path)]
        steps += [["mount", "-o", "remount,bind,ro", path] for path in PROTECTED]
    steps += [["cd", path] for path in unit["WorkingDirectory"]]
    steps += [["umask", mask] for mask in unit["UMask"]]
    account = [f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--init-groups"]
    if "CAP_NET_BIND_SERVICE" in unit["AmbientCapabilities"]:
        account += ["--inh-caps=+net_bind_service", "--ambient-caps=+net_bind_service"]
    steps.append(["exec", "setpriv", *account, *shlex.split(unit[directive][-1])])
    with (RUN / f"{name}.log").open("ab") as log:
        return subprocess.Popen(
            ["unshare", "--mount", "sh", "-ec", "\n".join(map(shlex.join, steps))],
            env=environment(unit, user),
            cwd="/",
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )


def running(name):
    file = RUN / f"{name}.pid"
    return (
        int(file.read_text()) if file.exists() and Path("/proc", file.read_text()).exists() else 0
    )


def main(verb, name="", *options):
    RUN.mkdir(exist_ok=True)
    assert verb in VERBS, verb
    if verb == "show":
        assert options == ("--property=MainPID", "--value"), options
        print(running(name))
    if verb in ("enable", "disable"):
        assert read_unit(name)["WantedBy"]
    if verb == "reload":
        sys.exit(spawn(name, "ExecReload").wait())
    if verb in ("stop", "restart") and running(name):
        os.kill(running(name), signal.SIGTERM)
        while running(name):
            time.sleep(0.05)
    if verb in ("start", "restart") and not running(name):
        (RUN / f"{name}.pid").write_text(str(spawn(name, "ExecStart").pid))


if __name__ == "__main__":
    main(*sys.argv[1:])
