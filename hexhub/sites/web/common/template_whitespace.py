"""Keep the indentation of templates out of the pages."""

from __future__ import annotations

import re
from collections.abc import Iterator

from jinja2.ext import Extension
from jinja2.lexer import Token, TokenStream

LINE_BREAK = re.compile(r"\n\s*(>)?")


class CollapseWhitespace(Extension):
    """Replace each line break in a template's own text, and the indentation after it, with a space.

    Jinja's `trim_blocks` would remove the space too, but the formatter breaks lines wherever HTML
    has one. Values are not changed, so multi-line text in `pre` or `textarea` must be a value.
    """

    def filter_stream(self, stream: TokenStream) -> Iterator[Token]:
        for token in stream:
            if token.type == "data":
                # No space is needed before the end of a tag.
                text = LINE_BREAK.sub(lambda match: match[1] or " ", token.value)
                yield token._replace(value=text)
            else:
                yield token
