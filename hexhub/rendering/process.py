"""Entry point of the rendering worker process."""

from __future__ import annotations

from hexhub.rendering import changelog, changes, docs_text, highlight, readme, task_loop

WORK: task_loop.Work = {
    "readme": readme.draw,
    "changelog": changelog.draw,
    "code": highlight.lines,
    "changes": changes.hunks,
    "colours": changes.coloured,
    "markdown": docs_text.markdown,
}

if __name__ == "__main__":
    task_loop.run(WORK)
