"""Public sites get hosted packages only through lookups that take the caller."""

import ast
import re
from pathlib import Path

import hexhub.sites

SITES = Path(hexhub.sites.__file__).parent
LOOKUPS = ("shared/catalog/visibility.py", "shared/catalog/visible_lists.py")
ADMINISTRATION = ("operator/", "web/admin/")
"""Their pipelines admit only hub administrators, who manage every package."""
TABLES = {"Package", "Release", "ExpiredRelease"}
UNGUARDED = re.compile(
    r"hub\.(releases|lock_check)|search\.(packages|docs)|packages\.get_release"
    r"|registry\.(package|sorted_releases)|(filtered|hosted)\.get|viewers\.UNRESTRICTED"
)
HARMLESS = re.compile(r"search\.packages\.(downloads|derived_values)\b")
"""The catalog's download counters and its cache, which return no packages."""
EXCEPTIONS = {
    "api/pipeline.py known_package": "authorizes a write, and returns only the requested name",
    "api/releases.py _look_up_upstream": "keeps hosted names from being sent to the upstream",
    "client_setup.py _sample_packages": "names public packages to a caller who may fetch them",
    "repo.py policy": "reads a policy, which has its own visibility",
    "shared/accounts/key_warnings.py warn_of_missing_dependencies": "follows a key that the caller could grant",
    "shared/accounts/key_warnings.py _is_public": "tests a public name for an authenticated caller",
    "shared/configuration/apply_warnings.py _review_packages": "only hub administrators apply",
    "shared/configuration/advisory_effects.py _affected_releases": "only hub administrators import",
    "shared/configuration/rule_effects.py _advisory_ids": "only hub administrators manage rules",
    "shared/configuration/rule_effects.py _resolve": "only hub administrators manage rules",
    "shared/configuration/rule_effects.py _known_versions": "only hub administrators manage rules",
    "shared/configuration/blocked_dependencies.py _Search": "only hub administrators manage rules",
    "shared/content/archives.py viewer": "test mode has no access control under /repo",
    "shared/catalog/availability.py blocked_in_list": "annotates the entries that a lookup returned",
    "shared/catalog/download_history.py read_page": "is unrestricted only on the administration page",
    "shared/catalog/git_releases.py permitted": "reads on a thread, after packages.get",
    "shared/urls/package_links.py LinkResolver": "rewrites the links of a page that all its readers share",
    "shared/projects/projects_git.py verify": "reads expired releases too, after may_see",
    "shared/content/scoped_search.py _ScopeLoader": "looks up only the names that VisibleLists selects",
    "shared/catalog/cached_lists.py hidden_among": "only removes names from a list",
    "web/packages/package.py render_page": "reads the index state of the package that it found",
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
    for path in SITES.rglob("*.py"):
        name = path.relative_to(SITES).as_posix()
        if not name.startswith(LOOKUPS + ADMINISTRATION):
            for statement in ast.parse(HARMLESS.sub("other", path.read_text())).body:
                if any(map(is_unguarded, ast.walk(statement))):
                    found.add(f"{name} {getattr(statement, 'name', statement.lineno)}")
    assert found == set(EXCEPTIONS)
