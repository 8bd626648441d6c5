"""A node's log, `/health` and `doctor` report invalid S3 settings."""

import json

import pytest

from tests.end_to_end.support.minio import BUCKET, PASSWORD, USER, Minio
from tests.hexhub.packages import package
from tests.support.node import RunningNode
from tests.support.polling import until

pytestmark = pytest.mark.subject("storage")


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    server = Minio(tmp_path_factory.mktemp("s3") / "minio", region="eu-west-3")
    server.start()
    yield server
    server.stop()


def test_a_missing_scheme_is_named_by_the_log_health_and_doctor(minio, tmp_path):
    cause, fix = "the server uses plain HTTP instead of HTTPS", "set AWS_S3_SCHEME=http"
    settings = {name: text for name, text in minio.settings.items() if name != "AWS_S3_SCHEME"}
    node = RunningNode(tmp_path, settings)
    try:
        assert f"{cause}: {fix}" in node.log_text()

        def diagnosed():
            health = node.request("GET", "/health")
            storage = health.json()["parts"]["storage"]
            return (storage.get("cause"), storage.get("fix")) == (cause, fix) and health

        health = until(diagnosed, "/health names the cause")
        assert (health.status, health.json()["reason"]) == (503, "storage cannot be written")
        for private in (BUCKET, USER, PASSWORD, "127.0.0.1", f":{minio.port}"):
            assert private not in json.dumps(health.json()["parts"]["storage"])

        doctor = node.try_command("doctor")
        assert doctor.code == 1
        assert f"{cause}: {fix}" in doctor.stdout
        assert PASSWORD not in doctor.text + node.log_text()
    finally:
        assert node.stop() == 0


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        (
            {"AWS_SECRET_ACCESS_KEY": "typo"},
            "the secret key is wrong: correct AWS_SECRET_ACCESS_KEY",
        ),
        (
            {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""},
            "no credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        ),
    ],
    ids=["wrong", "missing"],
)
def test_bad_credentials_are_named_by_serve_and_doctor(minio, tmp_path, changes, message):
    node = RunningNode(tmp_path, minio.settings)
    assert node.stop() == 0
    node.environment = {name: text for name, text in (node.environment | changes).items() if text}
    for command in ("serve", "doctor"):
        output = node.try_command(command)
        assert output.code != 0
        assert message in output.text


def test_a_wrong_region_is_named_by_the_log_and_doctor(minio, tmp_path):
    node = RunningNode(tmp_path, minio.settings | {"AWS_REGION": "us-west-2"})
    try:
        until(lambda: node.request("GET", "/health/ready").status == 200, "the node is ready")
        assert "set AWS_REGION" in node.log_text()
        assert "fix: set AWS_REGION" in node.try_command("doctor").stdout
    finally:
        assert node.stop() == 0


def test_a_drill_with_read_only_credentials_restores_and_serves_but_is_not_ready(minio, tmp_path):
    archive = str(tmp_path / "tables.tar.gz")
    node = RunningNode(tmp_path, minio.settings | {"S3_BUCKET_PATH": "drill"})
    try:
        node.create_user("mara")
        key = node.create_key("mara", "api")
        node.must_publish(package("one"), key)
        node.command("backup", "create", archive, "--tables-only", "--without-secrets")
        assert node.stop() == 0
        node.environment |= minio.credentials_allowing("s3:GetObject", "s3:ListBucket")

        node.command("backup", "restore", archive, "--replace")
        node.restart()

        assert node.request("GET", "/tarballs/one-1.0.0.tar").body == package("one")
        node.command("storage", "verify", "--deep")
        assert node.publish(package("two"), key).status == 503
        assert node.request("GET", "/health/ready").status == 503
        assert node.request("GET", "/health/read").status == 200
        assert "s3:PutObject" in node.log_text()
    finally:
        node.kill()
