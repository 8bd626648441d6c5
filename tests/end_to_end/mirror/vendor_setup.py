"""Prepares real nodes for the vendor repository tests."""

from tests.support.packages import mix_project, tarball


def package(name, **needs):
    return tarball(name, "1.0.0", mix_project(name, "1.0.0"), requirements=needs)


def prepare(node):
    """Create acme with its package, and return an organization key."""
    node.create_user("mara")
    node.create_organization("acme", "mara")
    node.must_publish(package("core"), node.create_key("mara", "api"), "acme")
    permissions = [{"domain": "repository", "resource": "acme"}]
    return node.operator("POST", "/keys", name="ci", org="acme", permissions=permissions)["secret"]
