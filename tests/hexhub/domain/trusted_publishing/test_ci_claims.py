"""Matching CI claims from GitHub, GitLab and Forgejo against trusted publishers."""

from __future__ import annotations

import pytest

from hexhub.domain.trusted_publishing import ci_claims
from hexhub.domain.trusted_publishing.ci_claims import ExpectedClaims
from tests.hexhub.domain.trusted_publishing.example_claims import GITHUB, GITLAB


def github(**changes):
    return {name: value for name, value in (GITHUB | changes).items() if value is not None}


@pytest.mark.parametrize(
    ("expected", "claims", "why"),
    [
        (ExpectedClaims({"repository": "acme/core"}), github(), None),
        (ExpectedClaims({"repository": "Acme/Core"}), github(), None),
        (ExpectedClaims({"repository": "acme/core"}, "publish.yml", "release"), github(), None),
        (
            ExpectedClaims({"repository": "acme/core"}, ".github/workflows/publish.yml"),
            github(),
            None,
        ),
        (ExpectedClaims({"repository": "acme/other"}), github(), "repository must be acme/other"),
        (
            ExpectedClaims({"repository": "acme/core"}, "ci.yml"),
            github(),
            "workflow must be ci.yml",
        ),
        (ExpectedClaims({"repository": "acme/core"}, "lish.yml"), github(), "workflow must be"),
        (
            ExpectedClaims({"repository": "acme/core"}, environment="release"),
            github(environment=None),
            "environment must be release, but is missing",
        ),
        (
            ExpectedClaims({"repository": "acme/core"}),
            github(event_name="pull_request"),
            "anyone can open",
        ),
        (
            ExpectedClaims({"repository": "acme/core"}),
            github(event_name="pull_request_target"),
            "anyone can open",
        ),
        (
            ExpectedClaims({"repository": "acme/core"}, pinned={"repository_id": "73"}),
            github(),
            "name was reassigned",
        ),
        (
            ExpectedClaims({"repository": "acme/core", "ref": "refs/heads/main"}),
            github(),
            "ref must be",
        ),
    ],
)
def test_github_claims_are_matched_against_the_publisher(expected, claims, why):
    found = ci_claims.mismatch_reason("github", expected, claims)
    assert found is None if why is None else why in found


def test_a_workflow_from_another_repository_does_not_match():
    claims = github(workflow_ref="evil/core/.github/workflows/publish.yml@refs/heads/main")
    assert ci_claims.mismatch_reason(
        "github", ExpectedClaims({"repository": "acme/core"}, "publish.yml"), claims
    )


@pytest.mark.parametrize(
    ("expected", "changes", "why"),
    [
        (ExpectedClaims({"project_path": "acme/core"}, ".gitlab-ci.yml"), {}, None),
        (
            ExpectedClaims({"project_path": "acme/core"}),
            {"ref_protected": "false"},
            "ref_protected",
        ),
        (
            ExpectedClaims({"project_path": "acme/core", "ref_protected": "any"}),
            {"ref_protected": "false"},
            None,
        ),
        (
            ExpectedClaims({"project_path": "acme/core"}, ".gitlab-ci.yml"),
            {"ci_config_ref_uri": "gitlab.example.com/evil/ci//.gitlab-ci.yml@refs/heads/main"},
            "workflow must be",
        ),
        (
            ExpectedClaims({"project_path": "acme/core"}),
            {"pipeline_source": "merge_request_event"},
            "anyone can open",
        ),
    ],
)
def test_gitlab_claims_are_matched_against_the_publisher(expected, changes, why):
    found = ci_claims.mismatch_reason("gitlab", expected, GITLAB | changes)
    assert found is None if why is None else why in found


def test_generic_issuer_claims_must_match_exactly():
    expected = ExpectedClaims({"pipeline": "Release"})
    assert ci_claims.mismatch_reason("generic", expected, {"pipeline": "Release"}) is None
    assert ci_claims.mismatch_reason("generic", expected, {"pipeline": "release"})
    assert ci_claims.mismatch_reason("generic", expected, {})


def test_job_details_are_parsed_from_github_and_gitlab_claims():
    found = ci_claims.parse_job("github", GITHUB)
    assert found.workflow == ".github/workflows/publish.yml"
    assert (found.repository, found.commit, found.run) == ("acme/core", "3f2c1a9", "1827")
    found = ci_claims.parse_job("gitlab", GITLAB)
    assert (found.workflow, found.ref) == (".gitlab-ci.yml", "refs/heads/main")
    assert ci_claims.pins("gitlab", GITLAB) == {"project_id": "22", "namespace_id": "72"}


def test_only_github_ignores_the_case_of_an_environment():
    expected = ExpectedClaims({}, environment="Release")
    assert ci_claims.mismatch_reason("github", expected, GITHUB) is None
    problem = ci_claims.mismatch_reason("gitlab", expected, GITLAB | {"environment": "release"})
    assert "environment must be" in problem


def test_external_pull_request_pipelines_are_rejected():
    claims = GITLAB | {"pipeline_source": "external_pull_request_event"}
    assert "external_pull_request_event" in ci_claims.mismatch_reason(
        "gitlab", ExpectedClaims({}), claims
    )


def test_workflow_run_needs_an_explicit_claim():
    claims = github(event_name="workflow_run")
    assert "event_name=workflow_run" in ci_claims.mismatch_reason(
        "github", ExpectedClaims({}), claims
    )
    assert (
        ci_claims.mismatch_reason("github", ExpectedClaims({"event_name": "workflow_run"}), claims)
        is None
    )


@pytest.mark.parametrize(
    ("other", "is_overlapping"),
    [
        (ExpectedClaims({"repository": "Acme/Core", "ref": "refs/heads/main"}), True),
        (ExpectedClaims({"repository": "acme/core"}, ".github/workflows/a.yml", "Release"), True),
        (ExpectedClaims({"repository": "acme/core"}, "b.yml"), False),
        (ExpectedClaims({"repository": "acme/core"}, environment="staging"), False),
        (ExpectedClaims({"repository": "acme/web"}), False),
    ],
)
def test_publishers_overlap_unless_a_requirement_conflicts(other, is_overlapping):
    one = ExpectedClaims({"repository": "acme/core"}, "a.yml", "release")
    assert ci_claims.overlaps("github", one, other) is is_overlapping
    assert ci_claims.overlaps("github", other, one) is is_overlapping
