"""Public sites get hosted packages only through lookups that take the caller."""

import ast
import re
from pathlib import Path

import hexhub

SOURCE = Path(hexhub.__file__).parent
LOOKUPS = (
    "sites/shared/catalog/visibility.py",
    "sites/shared/catalog/visible_lists.py",
    "actions/catalog/visible_releases.py",
)
ADMINISTRATION = ("sites/operator/", "sites/web/admin/")
"""Their pipelines admit only hub administrators, who manage every package."""
TABLES = {"Package", "Release", "ExpiredRelease"}
UNGUARDED = re.compile(
    r"hub\.(releases|lock_check)|search\.(packages|docs)|packages\.get_release"
    r"|registry\.(package|sorted_releases)|(filtered|hosted)\.get|viewers\.UNRESTRICTED"
)
HARMLESS = re.compile(r"search\.packages\.(downloads|derived_values)\b")
"""The catalog's download counters and its cache, which return no packages."""
EXCEPTIONS = {
    "sites/api/pipeline.py known_package": "authorizes a write, and returns only the requested name",
    "sites/api/releases.py _look_up_upstream": "keeps hosted names from being sent to the upstream",
    "sites/client_setup.py _sample_packages": "names public packages to a caller who may fetch them",
    "sites/repo.py policy": "reads a policy, which has its own visibility",
    "actions/accounts/key_warnings.py warn_of_missing_dependencies": "follows a key that the caller could grant",
    "actions/accounts/key_warnings.py _is_public": "tests a public name for an authenticated caller",
    "actions/hub_config/apply_warnings.py _review_packages": "only hub administrators apply",
    "actions/rules/advisory_effects.py _affected_releases": "only hub administrators import",
    "actions/rules/name_changes.py reserve": "only hub administrators reserve names",
    "actions/rules/rule_effects.py _advisory_ids": "only hub administrators manage rules",
    "actions/rules/rule_effects.py report": "is unrestricted only for hub administrators",
    "actions/rules/rule_effects.py review": "only hub administrators review rules",
    "actions/rules/rule_effects.py _known_versions": "only hub administrators manage rules",
    "actions/rules/blocked_dependencies.py _Search": "only hub administrators manage rules",
    "sites/shared/content/archives.py viewer": "test mode has no access control under /repo",
    "sites/shared/catalog/availability.py blocked_in_list": "annotates the entries that a lookup returned",
    "actions/catalog/download_history.py read_page": "is unrestricted only on the administration page",
    "sites/shared/catalog/git_releases.py permitted": "reads on a thread, after packages.get",
    "sites/shared/urls/package_links.py LinkResolver": "rewrites the links of a page that all its readers share",
    "actions/projects/projects_git.py verify": "reads expired releases too, after may_see",
    "sites/shared/content/scoped_search.py _ScopeLoader": "looks up only the names that VisibleLists selects",
    "actions/catalog/cached_lists.py hidden_among": "only removes names from a list",
    "sites/web/packages/manage.py block": "follows the check of the organization's admin role",
    "sites/web/packages/manage.py retire": "uses the row only after the retirement was authorized",
    "sites/web/packages/manage.py _confirm_retirement": "follows require_owner",
    "sites/web/packages/package.py render_page": "reads the index state of the package that it found",
}


def last_name(node):
    return getattr(node, "attr", None) or getattr(node, "id", "")


def is_unguarded(node):
    if isinstance(node, ast.Call) and last_name(node.func) != "isinstance":
        return any(last_name(argument) in TABLES for argument in node.args)
    if isinstance(node, ast.ImportFrom):
        module = node.module.rpartition(".")[2]
        return any(UNGUARDED.fullmatch(f"{module}.{each.name}") for each in node.names)
    return isinstance(node, ast.Attribute) and UNGUARDED.fullmatch(
        f"{last_name(node.value)}.{node.attr}"
    )


def test_no_site_reads_a_package_without_the_caller():
    found = set()
    for path in (*SOURCE.glob("sites/**/*.py"), *SOURCE.glob("actions/**/*.py")):
        name = path.relative_to(SOURCE).as_posix()
        if not name.startswith(LOOKUPS + ADMINISTRATION):
            for statement in ast.parse(HARMLESS.sub("other", path.read_text())).body:
                if any(map(is_unguarded, ast.walk(statement))):
                    found.add(f"{name} {getattr(statement, 'name', statement.lineno)}")
    assert found == set(EXCEPTIONS)
