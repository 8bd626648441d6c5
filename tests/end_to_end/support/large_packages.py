"""Publishes a package with many releases."""

from tests.support.packages import Requirement, tarball


def publish_large_package(node, key, organization, count):
    """Publish `core`. Its many requirements make a few releases as large as thousands."""
    needs = {f"library_{number}": Requirement("~> 1.0") for number in range(400)}
    for number in range(count):
        archive = tarball("core", f"1.0.{number}", {"a": b"a"}, requirements=needs)
        node.must_publish(archive, key, organization)


def release_count(node, key, repository):
    path, headers = f"/api/repos/{repository}/packages/core", {"accept": "application/json"}
    response = node.request("GET", path, key=key, headers=headers)
    return len(response.json()["releases"]) if response.status == 200 else 0
