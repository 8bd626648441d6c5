"""Helm never loses or reverts the root secret, on a real Kubernetes API server."""

from __future__ import annotations

import base64
import re
import shlex
import shutil

import pytest

from tests.deploy import manual
from tests.deploy.chart import CHART
from tests.deploy.kubelet import secret_files
from tests.programs import require
from tests.support import matrix
from tests.upgrade.releases import PREVIOUS_VERSION

OLD, NEW = "0a" * 32, "1b" * 32
RELEASED = ("0.1.0", "0.2.0", "0.3.0")
FALLBACK = "hexhub-root-secret-fallback"
SMTP = "--set=secrets.settings.SMTP_URL=smtp://mail"


class Release:
    def __init__(self, namespace):
        self.namespace = namespace

    def helm(self, verb, *options, code=0):
        if verb in ("install", "upgrade"):
            # Downloading the schemas takes most of Helm's time. The API server still validates.
            options = (*options, "--disable-openapi-validation")
        return self.namespace.run("helm", *verb.split(), "hexhub", *options, code=code)

    def upgrade(self, *options, code=0):
        return self.helm("upgrade", CHART, *options, code=code)

    def root_secret(self):
        return self.namespace.secret("hexhub").get("secret_key_base")

    def snapshots(self):
        selector = "--selector=hexhub/snapshot-of=hexhub"
        return self.namespace.run("kubectl", "get", "secret", selector, "--output=name").split()

    def rotate(self):
        data = {"secret_key_base": base64.b64encode(NEW.encode()).decode()}
        assert self.namespace.patch("secrets/hexhub", {"data": data})

    def detach(self):
        rotation = manual.blocks(
            "operations/secret-rotation.md", "Rotate the root secret on Kubernetes"
        )[0]
        self.namespace.run(*shlex.split(rotation.splitlines()[0]))

    def create_secret(self, name, value):
        literal = f"--from-literal=secret_key_base={value}"
        self.namespace.run("kubectl", "create", "secret", "generic", name, literal)

    def run_advice(self, text, verb):
        (command,) = re.findall(rf"kubectl -n \S+ {verb} .*", text)
        self.namespace.run("bash", "-ec", command)

    def protect_pinned_secret(self):
        """Helm 3 requires this before the values stop containing an unprotected root secret."""
        error = self.upgrade("--reuse-values", "--set=secrets.secretKeyBase=", code=1)
        self.run_advice(error, "annotate")

    def pod(self):
        return self.namespace.get("statefulsets/hexhub")["spec"]["template"]

    def mounted_secret(self):
        """The root secret with which a pod would start."""
        (volume,) = (each for each in self.pod()["spec"]["volumes"] if each["name"] == "secret")
        return secret_files(self.namespace, volume)["secret_key_base"]


@pytest.fixture
def release(namespace):
    return Release(namespace)


@pytest.fixture
def client_side(namespace):
    """The options with which Helm patches objects as Helm 3 does."""
    supported = "--server-side" in namespace.run("helm", "install", "--help")
    return ["--server-side=false"] if supported else []


@pytest.fixture
def pinning_chart(client_side, tmp_path):
    """The chart as Helm 3 renders it, on any Helm version."""
    if not client_side:
        return CHART
    chart = shutil.copytree(CHART, tmp_path / "chart")
    helpers = chart / "templates/_secrets.tpl"
    helpers.write_text(helpers.read_text().replace('hasPrefix "v3."', 'hasPrefix "v"'))
    return chart


@pytest.mark.parametrize("reuse", [[], ["--reuse-values"]], ids=["new values", "reused values"])
@pytest.mark.parametrize("version", RELEASED)
def test_an_upgrade_from_a_release_keeps_the_secret_and_restarts_pods(
    release, released_charts, client_side, version, reuse
):
    release.helm("install", released_charts[version])
    generated, pod = release.root_secret(), release.pod()
    notes = release.upgrade(*reuse, "--set=url=https://hex.example.com")
    assert release.root_secret() == generated
    assert release.pod()["spec"]["containers"][0]["image"] == "hexhub:latest"
    assert release.pod()["metadata"] != pod["metadata"]
    assert "WARNING: the image tag latest" in notes
    release.rotate()
    release.upgrade(*reuse)
    release.helm("rollback", "2", code=0 if client_side else 1)  # Helm 3 pins the Secret
    assert release.root_secret() == NEW


@pytest.mark.parametrize("reuse", [[], ["--reuse-values"]], ids=["new values", "reused values"])
@pytest.mark.parametrize(
    "version",
    matrix.cases(
        [PREVIOUS_VERSION, "0.9.0", "0.8.0", "0.7.0", "0.6.0", "0.5.0"],
        routine=[PREVIOUS_VERSION, "0.5.0"],
    ),
)
def test_the_previous_chart_is_upgraded_and_rolled_back_with_its_secret(
    release, released_charts, version, reuse
):
    release.helm("install", released_charts[version])
    generated, pod = release.mounted_secret(), release.pod()
    release.upgrade(*reuse)
    assert release.mounted_secret() == generated
    assert release.pod()["metadata"] != pod["metadata"]
    release.helm("rollback", "1")
    assert (release.mounted_secret(), release.pod()) == (generated, pod)


def test_a_rotated_secret_outlives_a_rollback_to_an_older_chart(release, released_charts):
    require("jq")
    release.helm("install", released_charts["0.3.0"])
    retired = release.root_secret()
    release.rotate()
    release.upgrade("--reuse-values")
    release.helm("rollback", "1")
    assert release.root_secret() == retired
    heading = "Recover the root secret after a rollback"
    (recover,) = manual.blocks("reference/kubernetes.md", heading)
    release.namespace.run("bash", "-eo", "pipefail", "-c", recover)
    assert release.mounted_secret() == NEW
    release.upgrade("--reuse-values")
    assert len(release.snapshots()) == 1


@pytest.mark.parametrize("patching", ["default", "client side"])
def test_no_operation_reverts_a_rotated_secret(release, client_side, patching):
    options = client_side if patching == "client side" else []
    release.helm("install", CHART, *options)
    assert re.fullmatch("[0-9a-f]{64}", release.root_secret())
    release.upgrade(SMTP, *options)
    release.rotate()
    for operation in (
        ("rollback", "1", *options),
        ("rollback", "2", "--force", *client_side),
        ("upgrade", CHART, "--reset-values", "--force", *client_side),
        ("upgrade", CHART, "--set=secrets.generate=false"),
        ("upgrade", CHART, "--set=secrets.existing=hexhub"),
        ("uninstall",),
        ("install", CHART),
    ):
        release.helm(*operation)
        assert release.root_secret() == NEW, operation


@pytest.mark.parametrize("generate", ["true", "false"])
def test_a_given_secret_survives_and_a_retired_one_is_refused(
    release, released_charts, client_side, generate, tmp_path
):
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate={generate}"
    release.helm("install", released_charts["0.3.0"], given, SMTP)
    release.upgrade("--reuse-values")
    assert release.namespace.secret("hexhub") == {"secret_key_base": OLD, "SMTP_URL": "smtp://mail"}
    error = release.upgrade("--reuse-values", f"--set=secrets.secretKeyBase={NEW}", code=1)
    (tmp_path / "new").write_text(NEW)
    release.run_advice(error.replace("FILE", str(tmp_path / "new")), "create")
    error = release.upgrade("--reuse-values", code=1)
    assert "--set secrets.secretKeyBase=" in error
    assert not re.search(f"{OLD}|{NEW}", error)
    if generate == "false" and not client_side:
        release.protect_pinned_secret()
    release.upgrade("--reuse-values", "--set=secrets.secretKeyBase=")
    release.helm("rollback", "2", code=0 if client_side else 1)  # Helm 3 pins the Secret
    assert release.root_secret() == release.mounted_secret() == NEW


@pytest.mark.parametrize("patching", ["default", "client side"])
def test_a_rollback_from_an_older_chart_keeps_the_secret(
    release, released_charts, client_side, patching
):
    if not client_side:
        pytest.skip("Helm 3 pins the Secret, and never deletes it")
    options = client_side if patching == "client side" else []
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate=false"
    release.helm("install", released_charts["0.3.0"], given, *options)
    release.upgrade("--reuse-values")
    release.upgrade("--reset-values")
    for revision in "1213":
        release.helm("rollback", revision)
        assert release.mounted_secret() == OLD, revision
    release.upgrade("--reset-values")
    assert release.root_secret() == OLD


@pytest.mark.parametrize("generate", ["true", "false"])
def test_helm_3_returns_to_an_older_chart(
    release, released_charts, pinning_chart, client_side, generate
):
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate={generate}"
    release.helm("install", released_charts["0.3.0"], given, SMTP, *client_side)
    assert release.namespace.patch("secrets/hexhub", {"stringData": {"ca.pem": "added by hand"}})
    secret, pod = release.namespace.secret("hexhub"), release.pod()
    # The Ingress is valid for the chart, but not for the API server.
    invalid = "--set=ingress.enabled=true,ingress.class=Not_Valid"
    atomic = ("--atomic", "--timeout=1s")  # no pod becomes ready without a kubelet
    error = release.helm("upgrade", pinning_chart, "--reuse-values", *atomic, invalid, code=1)
    assert "Not_Valid" in error
    assert "no Secret with the name" not in error
    assert (release.namespace.secret("hexhub"), release.pod()) == (secret, pod)
    for _ in range(2):
        release.helm("upgrade", pinning_chart, "--reuse-values")
    assert "resourceVersion" in release.helm("get manifest")
    assert release.pod() != pod
    release.helm("rollback", "1")
    assert (release.namespace.secret("hexhub"), release.pod()) == (secret, pod)


def test_a_pinned_secret_allows_rollbacks_until_it_is_rotated(
    release, released_charts, pinning_chart, client_side
):
    release.helm("install", released_charts["0.3.0"], SMTP, *client_side)
    generated = release.root_secret()
    upgrade = ("upgrade", pinning_chart, "--reuse-values")
    release.helm(*upgrade)
    pod = release.pod()
    for operation in (
        (*upgrade, "--force", "--set=secrets.settings.SMTP_URL=smtp://other"),
        ("rollback", "2"),
        ("rollback", "1"),
        ("rollback", "3", "--force"),
    ):
        release.helm(*operation)
        assert release.root_secret() == generated, operation
    release.rotate()
    for options in ((), ("--force",), ("--no-hooks",)):
        assert "the object has been modified" in release.helm("rollback", "2", *options, code=1)
        assert (release.root_secret(), release.pod()) == (NEW, pod)
    for operation in (
        (*upgrade, "--force"),
        upgrade,
        ("rollback",),
        ("uninstall",),
        ("install", pinning_chart, *client_side),
    ):
        release.helm(*operation)
        assert release.root_secret() == NEW, operation


def test_detaching_protects_a_pinned_secret(release, released_charts, pinning_chart, client_side):
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate=false"
    release.helm("install", released_charts["0.3.0"], given, *client_side)
    release.helm("upgrade", pinning_chart, "--reuse-values")
    release.helm("rollback", "2")
    assert "would delete" in release.helm("upgrade", pinning_chart, "--reset-values", code=1)
    release.detach()
    release.helm("upgrade", pinning_chart, "--reset-values")
    release.rotate()
    release.helm("rollback", "4", "--force")
    assert release.root_secret() == release.mounted_secret() == NEW


def test_an_upgrade_without_hooks_keeps_the_secret(release, released_charts, client_side):
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate=false"
    release.helm("install", released_charts["0.3.0"], given, SMTP)
    release.upgrade("--reuse-values", "--no-hooks")
    assert release.mounted_secret() == OLD
    if not client_side:
        release.protect_pinned_secret()
    release.upgrade("--reuse-values", "--set=secrets.secretKeyBase=")
    assert release.root_secret() == OLD


@pytest.mark.parametrize("patching", ["default", "client side"])
def test_an_installation_without_hooks_has_a_root_secret(release, client_side, patching):
    options = client_side if patching == "client side" else []
    release.helm("install", CHART, "--no-hooks", *options)
    generated = release.mounted_secret()
    assert re.fullmatch("[0-9a-f]{64}", generated)
    for values in (f"secretKeyBase={OLD}", "existing=hexhub"):
        assert "would replace it" in release.upgrade(f"--set=secrets.{values}", code=1)
    for operation in (
        ("upgrade", CHART, "--no-hooks"),
        ("uninstall",),
        ("install", CHART, "--no-hooks", *options),
        ("upgrade", CHART),
    ):
        release.helm(*operation)
        assert release.namespace.secret(FALLBACK) == {"secret_key_base": generated}, operation
    assert release.root_secret() == generated
    release.rotate()
    release.helm("rollback", "1", "--force", *client_side)
    assert release.root_secret() == release.mounted_secret() == NEW


def test_the_fallback_copy_follows_the_root_secret(release):
    release.helm("install", CHART)
    pod = release.pod()
    assert release.namespace.secret(FALLBACK) == release.namespace.secret("hexhub")
    release.upgrade("--set=secrets.existing=hexhub")
    release.helm("rollback", "1")
    release.rotate()
    release.upgrade("--reset-values")
    assert release.namespace.secret(FALLBACK) == {"secret_key_base": NEW}
    assert (release.pod(), release.snapshots()) == (pod, [])
    release.helm("uninstall")
    assert (release.root_secret(), release.namespace.secret(FALLBACK)) == (NEW, {})


def test_an_older_chart_can_be_installed_again(release, released_charts):
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate=false"
    release.helm("install", released_charts["0.3.0"], given)
    for chart in (CHART, released_charts["0.3.0"], CHART):
        release.helm("upgrade", chart, given)
        assert release.root_secret() == OLD


def test_an_upgrade_that_would_delete_the_secret_is_refused(release, released_charts):
    given = f"--set=secrets.secretKeyBase={OLD},secrets.generate=false"
    release.helm("install", released_charts["0.3.0"], given)
    assert "would delete" in release.upgrade("--reset-values", code=1)
    release.run_advice(release.upgrade("--set=secrets.existing=hexhub", code=1), "annotate")
    release.upgrade("--set=secrets.existing=hexhub")
    assert release.root_secret() == OLD


def test_pods_are_not_moved_to_another_root_secret(release):
    release.create_secret("vault", NEW + "\n")
    release.helm("install", CHART, "--set=secrets.existing=vault")
    assert "--set secrets.existing=vault" in release.upgrade("--reset-values", code=1)
    release.create_secret("hexhub", OLD)
    assert "another one" in release.upgrade("--reset-values", code=1)
    release.rotate()
    release.upgrade(SMTP)
    release.create_secret("retired", OLD)
    assert "another one" in release.upgrade("--set=secrets.existing=retired", code=1)


def test_a_deleted_secret_is_not_generated_again(release):
    release.helm("install", CHART)
    generated = release.root_secret()
    release.namespace.run("kubectl", "delete", "secret", "hexhub")
    release.upgrade()
    assert release.root_secret() == generated
    release.namespace.run("kubectl", "delete", "secret", "hexhub", FALLBACK)
    assert "Restore it from your copy" in release.upgrade(code=1)
    release.upgrade(f"--set=secrets.secretKeyBase={OLD}")
    assert release.root_secret() == OLD


def test_secret_settings_move_between_secrets(release, released_charts):
    release.helm("install", released_charts["0.3.0"], SMTP)
    release.detach()
    release.run_advice(release.upgrade("--reuse-values"), "patch")
    assert list(release.namespace.secret("hexhub")) == ["secret_key_base"]
    release.upgrade("--reuse-values", "--set=secrets.settings.CHAT_HOOK=https://chat")
    assert len(release.namespace.secret("hexhub-secret-settings")) == 2
    release.helm("rollback", "2")
    assert release.namespace.secret("hexhub-secret-settings") == {"SMTP_URL": "smtp://mail"}
    existing = ("--reuse-values", "--set=secrets.existing=hexhub")
    release.run_advice(release.upgrade(*existing, code=1), "patch")
    release.upgrade(*existing)
    assert release.namespace.secret("hexhub")["SMTP_URL"] == "smtp://mail"


def test_a_release_never_contains_the_restore_job(release):
    restore = "--set=restore.from=s3://backups/hub"
    assert "only for `helm template`" in release.helm("install", CHART, restore, code=1)
    release.helm("install", CHART)
    assert "only for `helm template`" in release.upgrade(restore, code=1)
