"""A real MinIO server on the loopback interface, with one bucket."""

import hashlib
import os
import subprocess

import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.ports import free_ports
from tests.programs import require
from tests.support.members import until

BUCKET, PREFIX, USER, PASSWORD = "hexhub", "hub", "hexhub-test", "hexhub-test-password"


class Minio:
    def __init__(self, folder):
        require("minio")
        folder.mkdir()
        self._folder = folder
        (self.port,) = free_ports(1)
        self.settings = {
            "STORAGE_TYPE": "s3",
            "S3_BUCKET": BUCKET,
            "S3_BUCKET_PATH": PREFIX,
            "AWS_S3_HOST": "127.0.0.1",
            "AWS_S3_PORT": str(self.port),
            "AWS_S3_SCHEME": "http",
            "AWS_S3_PATH_STYLE": "true",
            "AWS_ACCESS_KEY_ID": USER,
            "AWS_SECRET_ACCESS_KEY": PASSWORD,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        self._client = botocore.session.get_session().create_client(
            "s3",
            region_name="us-east-1",
            endpoint_url=f"http://127.0.0.1:{self.port}",
            aws_access_key_id=USER,
            aws_secret_access_key=PASSWORD,
            config=Config(retries={"total_max_attempts": 1}, proxies={}),
        )

    def start(self):
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self._folder),
            "MINIO_ROOT_USER": USER,
            "MINIO_ROOT_PASSWORD": PASSWORD,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
        }
        command = ["minio", "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "data"]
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
