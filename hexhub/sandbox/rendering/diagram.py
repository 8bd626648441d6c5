"""Renders Mermaid diagrams as SVG images if the optional merman library is installed."""

from __future__ import annotations

import json
import re
from base64 import b64encode
from functools import cache
from html import escape
from typing import Any, NamedTuple

SOURCE_MAX = 20_000
SVG_SIZE_MAX = 400_000
DIAGRAMS_MAX = 20
"""Maximum number of diagrams per document."""
OPTIONS = {"resources": {"profile": "constrained"}, "svg": {"pipeline": "readable"}}
_BOX = re.compile(r'viewBox="[-\d.]+ [-\d.]+ ([\d.]+) ([\d.]+)"')


class SvgImage(NamedTuple):
    """A diagram as SVG, and its size."""

    svg: str
    width: int
    height: int


@cache
def _engine() -> Any:
    try:
        import merman
    except ImportError:  # Wheels are not available for every platform.
        return None
    return merman.MermanEngine(options_json=json.dumps(OPTIONS), services=None)


def render_svg(source: str) -> SvgImage | None:
    """Render a diagram as SVG. Return None if it is invalid or too large, or without merman."""
    engine = _engine() if len(source) <= SOURCE_MAX else None
    if engine is None:
        return None
    try:
        svg = str(engine.render_svg(source, None))
    except Exception:  # The library raises many exception types for invalid input.
        return None
    size = _BOX.search(svg[:2000])
    if size is None or len(svg) > SVG_SIZE_MAX:
        return None
    return SvgImage(svg, round(float(size[1])), round(float(size[2])))


def render_html(source: str) -> str:
    """Render a diagram and its source. SVG in an `img` cannot run scripts or load resources."""
    text = f'<pre tabindex="0"><code>{escape(source)}</code></pre>'
    drawn = render_svg(source)
    if drawn is None:
        caption = "Mermaid diagram source"
        return f'<figure class="diagram">{text}<figcaption>{caption}</figcaption></figure>'
    kind = escape(re.sub(r"\W.*", "", source.strip(), flags=re.DOTALL)[:40] or "Mermaid")
    return (
        f'<figure class="diagram"><img src="data:image/svg+xml;base64,{b64encode(drawn.svg.encode()).decode()}" '
        f'alt="Diagram ({kind}); source below" width="{drawn.width}" height="{drawn.height}">'
        f"<details><summary>Diagram source</summary>{text}</details></figure>"
    )
