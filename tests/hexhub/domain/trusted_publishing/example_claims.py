"""Example claims of GitHub and GitLab jobs."""

from __future__ import annotations

GITHUB = {
    "repository": "acme/core",
    "repository_id": "74",
    "repository_owner_id": "65",
    "sha": "3f2c1a9",
    "ref": "refs/tags/v1.0.0",
    "workflow_ref": "acme/core/.github/workflows/publish.yml@refs/tags/v1.0.0",
    "run_id": "1827",
    "event_name": "push",
    "environment": "release",
}
GITLAB = {
    "project_path": "acme/core",
    "project_id": "22",
    "namespace_id": "72",
    "sha": "714a629",
    "ref": "main",
    "ref_path": "refs/heads/main",
    "ref_protected": "true",
    "ci_config_ref_uri": "gitlab.example.com/acme/core//.gitlab-ci.yml@refs/heads/main",
    "pipeline_source": "push",
    "job_id": "302",
}
