"""Every table, field and message tag of the previous release still exists.

Decoding ignores an unknown field, so a renamed one silently reads as its default. The saved data
of the other tests does not use every field.
"""

import json
import os
import subprocess
import sys

from tests.upgrade import encoded_names, releases

RETIRED = {"table users.has_used_sso"}
"""Fields that neither this release nor the previous one reads. Never reuse their names."""


@releases.previous_and(releases.V0_5_0, releases.V0_6_0)
def test_no_stored_field_or_message_tag_is_renamed_or_removed(release):
    code = releases.check_out(release)
    command = [sys.executable, encoded_names.__file__]
    old = json.loads(subprocess.check_output(command, env=os.environ | {"PYTHONPATH": str(code)}))
    assert old["source"].startswith(str(code))
    examples = {"cluster message Knock", "hexhub message Put", "table keys.permissions.domain"}
    assert examples <= set(old["names"])
    assert set(old["names"]) - encoded_names.describe() <= RETIRED
