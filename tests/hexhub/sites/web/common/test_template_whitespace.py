"""A template's indentation does not reach the page, and a value's line breaks do."""

from hexhub.sites.web.common import pages


def render(source, **values):
    return pages.templates().from_string(source).render(values)


def test_a_line_break_between_two_conditions_remains_a_space():
    source = "<p>{% if 1 %}one{% endif %}\n    {% if 1 %}two{% endif %}</p>"
    assert render(source) == "<p>one two</p>"


def test_a_value_keeps_its_line_breaks_and_indentation():
    source = '<pre\n  tabindex="0"\n>{{ text }}</pre>'
    assert render(source, text="a\n  b") == '<pre tabindex="0">a\n  b</pre>'
