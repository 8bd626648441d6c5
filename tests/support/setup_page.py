"""Reads the snippets of a web page, and translates those that a shell cannot run directly."""

import html
import re

BLOCK = re.compile(r'<pre[^>]*aria-label="([^"]*)"[^>]*>(.*?)</pre>', re.DOTALL)


def blocks(page):
    """The text of each snippet in the HTML, by its accessible name."""
    return {
        html.unescape(label): html.unescape(re.sub("<[^>]+>", "", text))
        for label, text in BLOCK.findall(page)
    }


def block(page, label):
    """The one snippet whose accessible name starts with `label`."""
    (text,) = [text for name, text in blocks(page).items() if name.startswith(label)]
    return text


def docker_steps(dockerfile, secret_file):
    """The shell command of each RUN instruction. Only one that mounts the secret can read it."""
    first, *steps = re.split(r"(?m)^RUN ", dockerfile.replace("\\\n", ""))
    assert first == "", dockerfile
    mount = "--mount=type=secret,id=hub_key"
    return [
        step.removeprefix(mount).replace("/run/secrets/hub_key", str(secret_file))
        if step.startswith(mount)
        else step
        for step in steps
    ]


def without_installation(script):
    """The script without the steps that would download Hex, rebar3 or a system package."""
    script = re.sub(r"(HEX_MIRROR=\S+ )?mix local\.\w+ --force --if-missing", "true", script)
    return re.sub(r"(?m)^apt-get .*\n", "", script)
