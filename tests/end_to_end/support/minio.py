"""A real MinIO server on the loopback interface, with one bucket."""

import hashlib
import json
import os
import subprocess
from contextlib import closing

import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.ports import free_ports
from tests.programs import require
from tests.support.polling import until

BUCKET, PREFIX, USER, PASSWORD = "hexhub", "hub", "hexhub-test", "hexhub-test-password"


class Minio:
    def __init__(self, folder, *, tls=False, region=None):
        require("minio")
        folder.mkdir()
        self._folder = folder
        self._region = region
        self.port, self.console_port = free_ports(2)
        self.certificate = _create_certificate(folder / "certs") if tls else None
        scheme = "https" if tls else "http"
        self.settings = {
            "STORAGE_TYPE": "s3",
            "S3_BUCKET": BUCKET,
            "S3_BUCKET_PATH": PREFIX,
            "AWS_S3_HOST": "127.0.0.1",
            "AWS_S3_PORT": str(self.port),
            "AWS_S3_SCHEME": scheme,
            "AWS_S3_PATH_STYLE": "true",
            "AWS_ACCESS_KEY_ID": USER,
            "AWS_SECRET_ACCESS_KEY": PASSWORD,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        if region:
            self.settings["AWS_REGION"] = region
        if tls:
            self.settings["HEXHUB_UPSTREAM_CA_FILE"] = str(self.certificate)
        self._client = self._connect("s3")

    def _connect(self, service):
        return botocore.session.get_session().create_client(
            service,
            region_name=self._region or "us-east-1",
            endpoint_url=f"{self.settings['AWS_S3_SCHEME']}://127.0.0.1:{self.port}",
            verify=str(self.certificate) if self.certificate else None,
            aws_access_key_id=USER,
            aws_secret_access_key=PASSWORD,
            config=Config(retries={"total_max_attempts": 1}, proxies={}),
        )

    def start(self, *, console=False):
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self._folder),
            "MINIO_ROOT_USER": USER,
            "MINIO_ROOT_PASSWORD": PASSWORD,
            "MINIO_BROWSER": "on" if console else "off",
            **({"MINIO_SITE_REGION": self._region} if self._region else {}),
            "MINIO_UPDATE": "off",
        }
        command = ["minio", "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "data"]
        command[-1:-1] = ["--certs-dir", "certs"]
        if console:
            command[-1:-1] = ["--console-address", f"127.0.0.1:{self.console_port}"]
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(
                command,
                cwd=self._folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        until(self._has_bucket, "MinIO is ready")

    def _has_bucket(self):
        assert self._process.poll() is None, (self._folder / "log").read_text()
        try:
            return self._client.list_buckets()["Buckets"] or self._client.create_bucket(
                Bucket=BUCKET
            )
        except (BotoCoreError, ClientError):
            return False

    def stop(self):
        self._client.close()
        self._process.kill()
        self._process.wait()

    def credentials_allowing(self, *actions):
        """Return the settings of temporary credentials with only these permissions."""
        allowed = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
        with closing(self._connect("sts")) as client:
            credentials = client.assume_role(
                RoleArn="arn:aws:iam::0:role/unused",
                RoleSessionName="test",
                Policy=json.dumps({"Version": "2012-10-17", "Statement": [allowed]}),
            )["Credentials"]
        return {
            "AWS_ACCESS_KEY_ID": credentials["AccessKeyId"],
            "AWS_SECRET_ACCESS_KEY": credentials["SecretAccessKey"],
            "AWS_SESSION_TOKEN": credentials["SessionToken"],
        }

    def put(self, body):
        """Store an object as a hub does, and return its checksum."""
        name = hashlib.sha256(body).hexdigest()
        self._client.put_object(Bucket=BUCKET, Key=f"{PREFIX}/{name[:2]}/{name}", Body=body)
        return bytes.fromhex(name)

    def checksums(self):
        pages = self._client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        names = [
            item["Key"].rpartition("/")[2] for page in pages for item in page.get("Contents", ())
        ]
        return {bytes.fromhex(name) for name in names if len(name) == 64}


def _create_certificate(folder):
    """Write a self-signed certificate for 127.0.0.1 under the file names that MinIO reads."""
    require("openssl")
    folder.mkdir()
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=s3 "
        "-addext subjectAltName=IP:127.0.0.1 -keyout private.key -out public.crt"
    )
    subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    return folder / "public.crt"
