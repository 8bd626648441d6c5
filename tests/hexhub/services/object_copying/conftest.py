"""These tests use the storage tests' cluster and S3 server."""

from tests.hexhub.storage.conftest import cluster as cluster, s3_server as s3_server
