"""The commands that send a lock file to the vulnerability gate."""

from __future__ import annotations

from hexhub.snippets.target import Secret, Target

# A merge request is named by its number, because a fork's branch may be `main`. For
# pull_request_target, GITHUB_REF is the base branch, and so is Woodpecker's CI_COMMIT_BRANCH for any
# pull request. A manual or scheduled GitHub job can check out another branch than GITHUB_REF. A ref
# that cannot be determined is malformed, so the hub refuses it. `od` encodes the ref, because
# --url-query needs curl 7.87.
FIND_REF = r"""if [ -n "${HUB_REF-}" ]; then ref=$HUB_REF
elif [ -n "${CI_MERGE_REQUEST_IID-}" ]; then ref=refs/merge-requests/$CI_MERGE_REQUEST_IID/head
elif [ -n "${CI_COMMIT_TAG-}" ]; then ref=refs/tags/$CI_COMMIT_TAG
elif [ -n "${CI_COMMIT_BRANCH-}" ]; then ref=${CI_COMMIT_REF:-refs/heads/$CI_COMMIT_BRANCH}
elif [ "${GITHUB_EVENT_NAME-}" = pull_request_target ]; then ref=refs/pull/$(jq .number "$GITHUB_EVENT_PATH")/merge
elif [ -n "${GITHUB_HEAD_REF-}" ]; then ref=$GITHUB_REF
else ref=$(git symbolic-ref -q HEAD || echo "${GITHUB_REF:-HEAD}"); fi
ref=$(printf %s "$ref" | od -An -v -tx1 | tr -d ' \n' | sed 's/../%&/g')
"""


def lock_check(target: Target) -> str:
    """The commands that run the vulnerability gate. An organization's lock file is also stored."""
    auth = f' -H "Authorization: ${Secret.LOCK}"' if target.needs_key else ""
    api, query = f"{target.url}/api", "fail=high&format=text"
    if not target.private:
        return (
            f'curl --fail-with-body --retry 3 --data-binary @mix.lock{auth} "{api}/check?{query}"'
        )
    url = f"{api}/orgs/{target.repository}/projects/{target.project}/lock?ref=$ref&{query}"
    return f'{FIND_REF}curl --fail-with-body --retry 3 -T mix.lock{auth} \\\n  "{url}"'
