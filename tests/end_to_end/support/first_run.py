"""Creates the first administrator as the README describes."""

import re

FORM = "username=mara&email=mara@example.org&password=long-enough&organization=acme"


def first_run(text):
    """Return the command that submits the form of the first-run link in a text."""
    (link,) = re.findall(r"http\S+/first-run\?token=\S+", text)
    return f"curl -fsS -d '{FORM}' '{link}'\n"
