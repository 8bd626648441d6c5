"""The strings that name an account are a storage format."""

import pytest

from hexhub.formats.text.accounts import Account


@pytest.mark.parametrize(
    ("built", "stored", "name", "user", "org", "admin", "label"),
    [
        (Account.format_user("ann"), "user:ann", "ann", "ann", None, None, "ann"),
        (Account.format_org("acme"), "org:acme", "acme", None, "acme", None, "org:acme"),
        (Account.format_admin("ann"), "admin:ann", "ann", None, None, "ann", "admin:ann"),
        (Account.OPERATOR, "operator", "", None, None, None, "operator"),
        (Account.ANONYMOUS, "nobody", "", None, None, None, "nobody"),
        (Account.UNKNOWN, "", "", None, None, None, ""),
    ],
)
def test_each_kind_is_formatted_and_parsed(built, stored, name, user, org, admin, label):
    account = Account(stored)
    assert built == stored
    assert (account.user, account.org, account.admin) == (user, org, admin)
    assert (account.name, account.label) == (name, label)
