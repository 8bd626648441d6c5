"""Entry point of the rendering worker process."""

from __future__ import annotations

from hexhub.sandbox import task_loop
from hexhub.sandbox.rendering import changelog, diff, docs_text, highlight, readme

HANDLERS: task_loop.Handlers = {
    "readme": readme.render,
    "changelog": changelog.render,
    "code": highlight.render_lines,
    "changes": diff.compute_hunks,
    "colours": diff.highlight_diff,
    "markdown": docs_text.to_markdown,
}

if __name__ == "__main__":
    task_loop.run(HANDLERS)
