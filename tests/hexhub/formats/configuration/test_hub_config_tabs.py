"""hub.yaml does not guess the width of a tab."""

import pytest

from hexhub.errors import Malformed
from hexhub.formats.configuration import hub_config_file


@pytest.mark.parametrize(
    "text",
    [
        "# Größe\norganizations:\n\tacme: {}\n",
        "organizations:\n  acme:\n  \tmembers: {}\n",
        "reserved_names:\n  - a\n\t- b\n",
        "reserved_names:\n  - a\n  -\tb\n",
    ],
)
def test_the_error_names_the_tab_and_its_line(text):
    with pytest.raises(Malformed, match=r"line 3: .*\btab\b"):
        hub_config_file.read(text)


def test_json_may_be_indented_with_tabs():
    assert hub_config_file.read('{\n\t"reserved_names": ["a"]\n}').reserved_names == ["a"]
