"""Reading the systemd service's settings, and values that are likely mistakes."""

from __future__ import annotations

from pathlib import Path

import pytest

from hexhub.backup.restoring.access import find_more_open
from hexhub.config import load
from hexhub.config.sources import find_misspelled
from hexhub.config.systemd import parse_environment
from hexhub.errors import CannotStart


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("A=one two ", "one two"),
        (" A = 'a \\\\ b'", "a \\\\ b"),
        ('A="a \\"b\\" \\n $c"', 'a "b" \\n $c'),
        ("A=it's #1", "it's #1"),
        ("A=one,\\\ntwo", "one,two"),
        ("A=a\\\\\n#A=b\n;A=c\n", "a\\"),
        ('A="one\ntwo,\\\nthree"\n\n', "one\ntwo,three"),
        ("A='one\nB=two'", "one\nB=two"),
        ("A='one' \"two\" three", "onetwothree"),
        ("A=", ""),
        ("\ufeff# a=b\nA=1", "1"),
        ("\ufeff\nA=1", "1"),
        ("A=1\r\nA=x=y\r\n", "x=y"),
    ],
)
def test_environment_file_syntax_is_parsed(text, value):
    assert parse_environment(text) == ({"A": value}, {})


@pytest.mark.parametrize("name", ["HEXHUB_BACKUP_DIR", "STORAGE_PATH", "DATA_DIR"])
@pytest.mark.parametrize("value", ["gs://b/p", "https://b/p", '"s3://b/p"', "'/backup'"])
def test_a_url_or_a_quoted_value_is_not_a_directory(name, value):
    with pytest.raises(CannotStart, match=f"{name} must"):
        load({name: value}, checkout=Path("/checkout"))


@pytest.mark.parametrize("value", ["/mnt/a:b", "/mnt/odd://name", "c:backups"])
def test_a_directory_may_contain_a_colon(value):
    assert load({"HEXHUB_BACKUP_DIR": value}, checkout=Path("/")).backup_dir == Path("/", value)


def test_misspelled_variables_get_a_suggestion():
    others = ["HOST", "HTTPS_PROXY", "AWS_PROFILE", "ANONYMOUS_READ", "SMTP_URL_FILE", "NODE_PATH"]
    assert find_misspelled(["ANONYMOUS_READS", "BACKUP_DIR", *others]) == {
        "ANONYMOUS_READS": "ANONYMOUS_READ",
        "BACKUP_DIR": "HEXHUB_BACKUP_DIR",
    }


@pytest.mark.parametrize(
    ("name", "strict", "lax"),
    [
        ("ANONYMOUS_READ", "false", "mirror"),
        ("ANONYMOUS_READ", "mirror", "true"),
        ("REGISTRATION", "closed", "open"),
        ("HEXHUB_REQUIRE_TWO_FACTOR", "true", "false"),
        ("HEXHUB_METRICS", "token", "open"),
        ("HEXHUB_OIDC_REQUIRED_GROUP", "staff", ""),
        ("HEXHUB_ADMIN_NETWORKS", "10.0.0.0/8", ""),
        ("HEXHUB_ADMIN_NETWORKS", "10.1.0.0/16", "10.0.0.0/8"),
        ("HEXHUB_ADMIN_NETWORKS", "10.0.0.0/8", "10.0.0.0/8,fd00::/8"),
    ],
)
def test_loosened_access_settings_are_detected(name, strict, lax):
    assert find_more_open({name: strict}, {name: lax}) == [name]
    assert find_more_open({name: lax}, {name: strict}) == []
    assert find_more_open({name: strict}, {name: strict}) == []
    assert find_more_open({}, {name: lax}) == []
