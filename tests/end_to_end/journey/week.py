"""An administrator's routine tasks, with the manual's commands. A client confirms each result."""

from tests.support.polling import until

MIRRORED = [f"library_{number}" for number in range(300)]
PRIVATE_TARBALL = "/repos/acme/tarballs/ledger-1.0.0.tar"


def expect_status(hub, path, key, status):
    for node in hub.cluster:
        until(
            lambda node=node: node.request("GET", path, key=key).status == status,
            f"{path}: {status}",
        )


def rotate_ci_key(hub, old):
    """Return the new key."""
    new = hub.run("key create ci --org acme --preset fetch")
    hub.run("key revoke ci --org acme --yes")
    expect_status(hub, PRIVATE_TARBALL, old, 404)
    return new


def add_cooldown(hub):
    """The upstream has just published `fresh`."""
    hub.run(f"mirror add fresh {' '.join(MIRRORED)}")
    hub.run("rules cooldown 7d")
    expect_status(hub, "/tarballs/fresh-1.0.0.tar", None, 403)
    expect_status(hub, f"/tarballs/{MIRRORED[-1]}-1.0.0.tar", None, 200)


def offboard(hub, name, key):
    expect_status(hub, PRIVATE_TARBALL, key, 200)
    hub.run(f"org member remove acme {name}")
    hub.run(f"user suspend {name}")
    hub.run(f"user access {name}")
    expect_status(hub, PRIVATE_TARBALL, key, 404)
    hub.run(f"user delete {name} --yes")


def back_up(hub):
    hub.run("backup run")
    hub.run("backup list")
    hub.run(f"backup verify {max((hub.folder / 'backups').glob('*.tar.gz'))}")


def reload_settings(hub):
    expect_status(hub, "/api/packages", None, 200)
    hub.settings_file.write_text('anonymous_read = "mirror"\n')
    for node in hub.cluster:
        hub.run("config check", node)
        hub.run("config reload", node)
    expect_status(hub, "/api/packages", None, 401)


def check_health(hub):
    hub.run("cluster status --wait")
    hub.run("export")
    hub.run("tables check")
    for node in hub.cluster:
        assert (
            hub.run("doctor", node).splitlines()[-1].startswith(f"No check failed on {node.name}.")
        )
