"""A dependency declaration preserves any application name."""

import pytest

from hexhub.domain.catalog import snippets


@pytest.mark.parametrize(
    ("app", "elixir", "erlang"),
    [
        ("plain", ":plain", "plain"),
        ("My-app", ':"My-app"', "'My-app'"),
        ("it's", ':"it\'s"', r"'it\'s'"),
        ('a"b', r':"a\"b"', "'a\"b'"),
        ("#{1}", r':"\#{1}"', "'#{1}'"),
        ("a\\", r':"a\\"', r"'a\\'"),
    ],
)
def test_an_application_name_is_one_literal_atom(app, elixir, erlang):
    configs = snippets.configs("hexpm", "oak", app, "1.0.0")
    assert configs["mix.exs"] == f'{{{elixir}, "~> 1.0", hex: :oak}}'
    assert configs["rebar.config"] == f'{{{erlang}, "1.0.0", {{pkg, oak}}}}'
