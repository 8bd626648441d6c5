"""test.sh: dependency installation, tier options and pytest's exit code."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests import programs, tiers
from tests.scripts.checkout import PYTHON, Checkout

BROWSER = "chromium-headless-shell"
RAN = "pytest ran:-m pytest -n 4 --dist loadfile --no-loadscope-reorder --max-worker-restart 1"
FETCH_UV = "-m pip install --retries 0 --timeout 15 uv"


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    copy = Checkout(tmp_path)
    copy.put_on_path("python3.11")
    for program in ("rebar3", BROWSER, "nginx", "haproxy", "caddy", "faketime"):
        copy.put_on_path(program)
    for program in ("curl", "git", "jq", "npm", "openssl", "groff", "systemd-analyze", "ip"):
        copy.put_on_path(program)
    return copy


def test_arguments_are_passed_to_pytest_and_its_exit_code_is_returned(checkout: Checkout) -> None:
    code, output, _ = checkout.run("test.sh", "-k", "a or b", "tests/x", PYTEST_EXIT="5")
    assert (code, output) == (5, f"{RAN} -k a or b tests/x\n")


def test_a_subject_with_the_name_of_a_directory_is_not_passed_as_a_path(checkout):
    assert checkout.run("test.sh", "--subject", "cluster")[1] == f"{RAN} --subject=cluster\n"


def test_the_long_run_selects_every_marker(checkout: Checkout) -> None:
    _, output, _ = checkout.run("test.sh", "--long", "-x")
    assert output == f"{RAN} -m long or not long -x\n"


def test_the_extended_run_selects_its_tier(checkout):
    assert checkout.run("test.sh", "--extended")[1] == f"{RAN} -m {tiers.EXTENDED}\n"


def test_the_complete_run_includes_the_matrices(checkout):
    assert checkout.run("test.sh", "--complete")[1] == f"{RAN} -m {tiers.COMPLETE}\n"


@pytest.mark.parametrize(
    ("tier", "clients"),
    [("--release", "current"), ("--complete", "current"), ("--oldest-clients", "oldest")],
)
def test_a_tier_selects_its_clients(checkout, tier, clients):
    checkout.put_on_path("python3.11", PYTHON.replace("pytest ran:$*", "$TEST_CLIENTS"))
    assert checkout.run("test.sh", tier)[:2] == (0, f"{clients}\n")


def test_a_second_tier_is_refused(checkout):
    code, output, errors = checkout.run("test.sh", "--extended", "--release")
    assert (code, output, "only one tier" in errors) == (1, "", True)


def test_another_python_gets_a_separate_environment(checkout):
    script = PYTHON.replace(" in\n", ' in\n  *"%d.%d"*) echo 3.19 ;;\n', 1)
    script = script.replace(" .venv/bin", " .venv/python-3.19/bin").replace("pytest ran", "$0 ran")
    checkout.put_on_path("python3.19", script)
    for _ in range(2):
        code, output, errors = checkout.run("test.sh", "--python", "3.19")
        assert (code, "/.venv/python-3.19/bin/python ran" in output) == (0, True), errors
    assert "Installing HexHub" not in errors
    assert checkout.run("test.sh")[1] == f"{RAN}\n"


@pytest.mark.parametrize(
    ("version", "message"), [("3.19", "Put python3.19 or micromamba"), ("-x", "needs a version")]
)
def test_a_missing_python_is_not_replaced_by_another(checkout, version, message):
    code, output, errors = checkout.run("test.sh", "--python", version)
    assert (code, output, message in errors) == (1, "", True)


def test_dev_dependencies_are_installed_once_and_reused_by_nodes(checkout: Checkout) -> None:
    for _ in range(2):
        assert checkout.run("test.sh")[0] == 0
    checkout.run("cluster.sh", "start", FAKE_FAILS="1")
    assert checkout.pip_calls() == [FETCH_UV, "-m pip install -c constraints.txt -e .[dev]"]


def test_dev_dependencies_are_added_to_a_runtime_installation(checkout: Checkout) -> None:
    checkout.run("cluster.sh", "start", FAKE_FAILS="1")
    checkout.run("test.sh")
    assert checkout.pip_calls() == [
        "-m pip install -c constraints.txt -e .",
        FETCH_UV,
        "-m pip install -c constraints.txt -e .[dev]",
    ]


@pytest.mark.parametrize(
    ("variables", "chosen"),
    [({}, "machine/usr/bin/python3"), ({"PYTHON": "python3.11"}, "bin/python3.11")],
)
def test_the_system_python_is_preferred_unless_another_is_named(
    checkout, tmp_path, variables, chosen
):
    system = tmp_path / "machine/usr/bin/python3"
    system.parent.mkdir(parents=True)
    shutil.copy(checkout.bin / "python3.11", system)
    code, _, errors = checkout.run("test.sh", **variables)
    assert code == 0
    assert f"Creating .venv with {tmp_path / chosen} " in errors
    shutil.rmtree(checkout.root / ".venv")
    errors = checkout.run("cluster.sh", "start", FAKE_FAILS="1", **variables)[2]
    assert f"Creating .venv with {tmp_path / chosen} " in errors


def test_a_missing_client_that_cannot_be_installed_does_not_stop_the_tests(
    checkout: Checkout,
) -> None:
    (checkout.bin / "git").unlink()
    code, output, errors = checkout.run("test.sh")
    assert (code, output) == (0, f"{RAN}\n")
    assert "need git (Debian, Ubuntu: apt install git)" in errors
    assert "some tests need elixir" in errors
    assert "current Hex" not in errors
    code, _, errors = checkout.run("test.sh", "--release")
    assert (code, "some tests need a current Hex" in errors) == (0, True)


def test_release_and_coverage_options_combine(checkout):
    _, output, _ = checkout.run("test.sh", "--cov", "--release", "-x")
    assert "--cov-branch" in output
    assert output.endswith(f" -m {tiers.RELEASE} -x\n")


def test_installed_hex_clients_are_reported_and_not_installed_again(checkout, tmp_path):
    for archive in ("mix/archives/hex-2.0.6", "mix-current/archives/hex-2.6.0"):
        (tmp_path / "programs" / archive).mkdir(parents=True)
    code, _, errors = checkout.run("test.sh", PROGRAMS_DIR=str(tmp_path / "programs"))
    assert code == 0
    assert "Hex clients: 2.0.6 2.6.0" in errors
    assert "elixir" not in errors
    assert "current Hex" not in errors


MICROMAMBA = '#!/bin/bash\necho "${*:6}" >>"$CALLS"\n'
RECORD = '#!/bin/bash\necho "${0##*/} $*" >>"$CALLS"\n'
APT_GET = """#!/bin/bash
[[ $* == *" install "* ]] || exit 1
echo "${*:7}" >>"$CALLS"
ln -sf /lib/nginx.service "$DPKG_ROOT/etc/systemd/system/multi-user.target.wants/"
ln -sf ../init.d/nginx "$DPKG_ROOT/etc/rc2.d/S01nginx"
"$DPKG_ROOT/usr/sbin/policy-rc.d" nginx start
echo "policy $?" >>"$CALLS"
env -u HEXHUB_INSTALLING "$DPKG_ROOT/usr/sbin/policy-rc.d" ssh start
echo "policy for others $?" >>"$CALLS"
exit "${APT_EXIT:-0}"
"""


@pytest.fixture
def machine(checkout, tmp_path):
    """The root directory of a machine that lacks nginx and runs SSH, with mock installers."""
    root = tmp_path / "machine"
    for folder in ("usr/sbin", "etc/rc2.d", "etc/systemd/system/multi-user.target.wants"):
        (root / folder).mkdir(parents=True)
    (root / "etc/systemd/system/multi-user.target.wants/ssh.service").symlink_to("/lib/ssh.service")
    (root / "etc/rc2.d/S01ssh").symlink_to("../init.d/ssh")
    (root / "calls").touch()
    for program in ("nginx", "id"):
        (checkout.bin / program).unlink()
    checkout.put_on_path("id", "#!/bin/bash\necho 0\n")
    checkout.put_on_path("apt-get", APT_GET)
    checkout.put_on_path("micromamba", MICROMAMBA)
    for program in ("systemctl", "invoke-rc.d", "update-rc.d"):
        checkout.put_on_path(program, RECORD)
    for home in ("mix", "mix-current"):
        (tmp_path / "programs" / home / "archives").mkdir(parents=True)
    checkout.environ |= {
        "CALLS": str(root / "calls"),
        "PROGRAMS_DIR": str(tmp_path / "programs"),
    }
    return root


def calls(machine):
    return (machine / "calls").read_text().splitlines()


@pytest.mark.parametrize(
    "arguments",
    [
        "tests/hexhub/domain",
        "-n 0 ./tests/test_a.py::test_b[a=1]",
        "--release /checkout/tests/test_a.py",
        "-k name",
        "-xq -kname",
    ],
)
def test_selected_tests_install_no_programs(checkout, machine, arguments):
    code, output, _ = checkout.run("test.sh", *arguments.split())
    assert (code, output.startswith(RAN)) == (0, True)
    assert calls(machine) == []


@pytest.mark.parametrize(
    "arguments",
    ["", "-x tests/", "--ignore tests/bench", "--deselect=./tests/bench", "--install tests/bench"],
)
def test_other_runs_install_only_the_programs_of_the_default_tier(checkout, machine, arguments):
    for program in programs.DEFAULT_TIER - {"mix"}:
        (checkout.bin / program).unlink()
    assert checkout.run("test.sh", *arguments.split())[0] == 0
    installed, *others = calls(machine)
    assert set(installed.split()) == programs.DEFAULT_TIER - {"mix"}
    assert all(
        each.startswith(("policy", "systemctl", "invoke-rc.d", "update-rc.d")) for each in others
    )


def test_the_gate_installs_only_its_programs(checkout, machine):
    for program in (*programs.GATE, "faketime"):
        (checkout.bin / program).unlink(missing_ok=True)
    code, output, _ = checkout.run("test.sh", "--gate")
    assert (code, "--selection=.ci/gate.txt" in output) == (0, True)
    services = ("policy", "systemctl", "invoke-rc.d", "update-rc.d")
    installed = " ".join(each for each in calls(machine) if not each.startswith(services))
    packages = {"ip": "iproute2", "minio": "minio-server", "escript": "rebar3"}
    assert set(installed.split()) == {packages.get(each, each) for each in programs.GATE - {"mix"}}


def test_the_release_tier_installs_ip_for_its_network_namespaces(checkout, machine):
    (checkout.bin / "ip").unlink()
    assert checkout.run("test.sh", "--release")[0] == 0
    assert calls(machine)[0].startswith("nginx iproute2")


@pytest.mark.parametrize("tier", ["--release", "--long"])
def test_slower_tiers_install_their_programs(checkout, machine, tier):
    assert checkout.run("test.sh", tier)[0] == 0
    assert any("buildah mmdebstrap" in each for each in calls(machine))
    assert "python3-venv" in calls(machine)
    *_, tools, python, nginx, caddy = calls(machine)
    assert tools == (
        "gleam minio-server kubernetes-helm kubernetes-client actionlint "
        "kubernetes-server etcd prometheus traefik"
    )
    assert python.startswith("python=3.")
    assert (nginx, caddy) == ("nginx", "caddy")


@pytest.mark.parametrize("tier", ["--gate", "--release"])
def test_ex_doc_is_installed_once_and_not_for_the_default_tier(checkout, machine, tmp_path, tier):
    assert "elixir-ex-doc" not in checkout.run("test.sh")[2]
    code, _, errors = checkout.run("test.sh", tier)
    assert (code, "elixir-ex-doc" in errors) == (0, True)
    (tmp_path / "programs/ex-doc/lib").mkdir()
    assert "elixir-ex-doc" not in checkout.run("test.sh", tier)[2]


def test_the_newest_haproxy_is_installed_only_if_it_is_missing(checkout, machine, tmp_path):
    code, _, errors = checkout.run("test.sh", "--release")
    assert (code, "haproxy libc6" in errors) == (0, True)
    (tmp_path / "programs/bin/newest-haproxy").touch(0o755)
    assert "haproxy libc6" not in checkout.run("test.sh", "--release")[2]


@pytest.mark.parametrize("apt_exit", ["0", "100"])
def test_new_services_are_neither_started_nor_enabled(checkout, machine, apt_exit):
    code, _, errors = checkout.run("test.sh", "--release", APT_EXIT=apt_exit)
    assert code == 0
    assert ("could not be installed; some tests need nginx" in errors) == (apt_exit != "0")
    assert calls(machine)[1:6] == [
        "policy 101",
        "policy for others 0",
        "systemctl stop nginx.service",
        "invoke-rc.d nginx stop",
        "update-rc.d nginx disable",
    ]
    assert [each.name for each in machine.glob("etc/systemd/system/*/*")] == ["ssh.service"]
    assert list(machine.glob("usr/sbin/*")) == []


def test_an_existing_service_policy_is_not_replaced(checkout, machine):
    policy = machine / "usr/sbin/policy-rc.d"
    policy.write_text("#!/bin/sh\nexit 0\n")
    policy.chmod(0o755)
    checkout.run("test.sh", "--release")
    assert policy.read_text() == "#!/bin/sh\nexit 0\n"
    assert "systemctl stop nginx.service" in calls(machine)
