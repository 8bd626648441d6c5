"""The claims of an example CI job."""

from __future__ import annotations

JOB = {
    "repository": "acme/core",
    "repository_id": "74",
    "repository_owner_id": "65",
    "sha": "3f2c1a9e5b",
    "workflow_ref": "acme/core/.github/workflows/publish.yml@refs/tags/v1.0.0",
    "event_name": "push",
    "environment": "release",
    "run_id": "1827",
}
