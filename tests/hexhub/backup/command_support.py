"""The root secret and output parsing for backup commands."""

import json

SECRET = "0123456789abcdef" * 4


def printed_json(output):
    """The in-process hub logs to the same stream."""
    return json.loads(output.out[output.out.index("{") :])
