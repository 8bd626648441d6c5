"""Converts validation errors to messages for web forms.

The API returns hexpm's messages, which are sentence fragments. Forms show full sentences.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType

from hexhub.domain.core import change_notices
from hexhub.errors import Errors
from hexhub.formats.configuration import digit_groups

NONE: Mapping[str, str] = MappingProxyType({})

FORMATS = {
    "email": "Enter an email address such as name@example.com.",
    "name": "Use lowercase letters, digits and underscores.",
    "organization": "Use lowercase letters, digits and underscores.",
    "username": "Use lowercase letters, digits, underscores, hyphens and periods.",
}
SENTENCES = tuple(
    (re.compile(pattern), sentence)
    for pattern, sentence in (
        (r"can't be blank", "Fill in this field."),
        (r"should be at least (\d+) character\(s\)", r"Use at least \1 characters."),
        (r"should be at most (\d+) character\(s\)", r"Use at most \1 characters."),
        (r"should be at most (\d+) byte\(s\)", r"Use at most \1 bytes."),
        (r"has already been taken", "This name is taken."),
        (r"is wrong", "Incorrect value. Try again."),
        (r"is invalid", "Enter a valid value."),
        (r"is reserved", "This name is reserved. Choose another."),
        (r"already in use", "Another account uses this email address."),
        (r"unknown[ _]user", "No user has this username or email address."),
        (r"is already member", "This user is already a member."),
        (r"cannot demote last admin member", "An organization needs an administrator. "
         "Promote another member first."),
        (r"cannot remove last( admin)? member", "An organization needs an administrator. "
         "Promote another member first."),
        (r"not enough seats to add member", "This organization has no seats available."),
        (r"cannot add an organization as member to an organization",
         "This is an organization. Only users can be members."),
        (r"cannot add owner to private package when the user is not a member of the organization",
         "This user is not a member of the organization. Add them as a member first."),
        (r"cannot remove (the )?last (full )?owner of (a )?package",
         "A package needs an owner. Add another one first."),
        (r"cannot demote the last full owner of a package",
         "A package needs a full owner. Add another one first."),
        (r"user is not an owner of package", "This user is not an owner."),
    )
)  # fmt: skip


def field_messages(errors: Errors, **fields: str) -> dict[str, str]:
    """Return an error message for each invalid form field.

    `fields` maps domain field names to form field names.
    """
    found: dict[str, str] = {}
    for name, message in errors.items():
        if isinstance(message, Mapping):
            found.update(field_messages(message, **fields))
        else:
            found[fields.get(name, name)] = format_error(message, name)
    return found


def format_error(message: str | Errors, field: str = "") -> str:
    """Convert an API validation error to a full sentence."""
    if isinstance(message, Mapping):
        return " ".join(field_messages(message).values())
    if message == "has invalid format":
        return FORMATS.get(field, "The format is invalid.")
    for pattern, text in SENTENCES:
        if match := pattern.fullmatch(message):
            return match.expand(text)
    message = f"{message[:1].upper()}{message[1:]}"
    return message if message.endswith((".", "!", "?")) else f"{message}."


FILTERS = {"sentence": format_error}


def warn_of_digit_groups(*typed: str) -> None:
    """Warn about the saved numbers in which a period is probably a thousands separator."""
    problems = filter(None, map(digit_groups.find_problem, typed))
    change_notices.warn(change_notices.NoticeKind.AMBIGUOUS_NUMBER, *problems)
