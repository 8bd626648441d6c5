"""Reads the snippets of a web page, and translates those that a shell cannot run directly."""

import html
import re
import subprocess
import sys

from tests.upgrade import releases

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
    """The shell command of each ADD and RUN. Only one that mounts the secret can read it.

    Each starts with the variables of ENV. The image's /var/tmp becomes the home directory.
    """
    steps, exports, mount = [], "", "--mount=type=secret,id=hub_key"
    for line in dockerfile.replace("\\\n", "").replace("/var/tmp", "$HOME").splitlines():
        instruction, _, rest = line.partition(" ")
        if instruction == "ENV":
            exports += f"export {rest} && "
        elif instruction == "ADD":
            steps.append("curl -fsS {1} -o {2}".format(*rest.split()))
        else:
            assert instruction == "RUN", dockerfile
            if rest.startswith(mount):
                rest = rest.removeprefix(mount).replace("/run/secrets/hub_key", str(secret_file))
            steps.append(exports + rest)
    return steps


def nix_hook(attributes):
    """The shell commands of the Nix recipe. They must contain nothing that Nix interpolates."""
    _, hook, _ = attributes.split("''")
    assert "${" not in hook
    return hook


def with_options(script, options):
    """The script with further options for the setup command."""
    return re.sub(r"escript (/var/tmp/|\$HOME/)?hexhub-setup", rf"\g<0> {options}", script)


def without_installation(script):
    """The script without the steps that would download Hex, rebar3 or a system package."""
    script = re.sub(
        r"(HEX_(MIRROR|BUILDS_URL)=\S+ )?mix local\.\w+ --force --if-missing", "true", script
    )
    return re.sub(r"(?m)^apt-get .*\n", "", with_options(script, "--no-install"))


def evaluate_in(release, expression):
    """The text that an expression with the names of `hexhub.snippets` returns in a release."""
    code = f"from hexhub.snippets import Target, render, setup_script; print(end={expression})"
    folder = releases.check_out(release)
    return subprocess.check_output([sys.executable, "-c", code], cwd=folder, text=True)


def former_lines(release, url):
    """The options and the selector of a release that had the selector in the configuration."""
    options, selector = (
        f"render('mix-{each}', Target({url!r}, 'acme'))" for each in ("options", "selector")
    )
    if release == releases.V0_6_0:
        options = repr(f'hex: [api_url: "{url}/api"],')
    return evaluate_in(release, options), evaluate_in(release, selector)


def commit_block(project, block):
    """Add the selector to a project's mix.exs."""
    file = project / "mix.exs"
    file.write_text(f"{file.read_text()}\n{block}\n")


def commit_options(project, options):
    """Add options to a project of `write_project`, and merge their aliases."""
    file, own = project / "mix.exs", "aliases: [docs: &docs/1"
    merged = (
        options.replace("aliases: [", f"{own}, ") if "aliases" in options else f"{options} {own}]"
    )
    file.write_text(file.read_text().replace(f"{own}]", merged))


def commit_former_lines(project, release, url):
    """Add a release's options and selector to a project of `write_project`."""
    options, selector = former_lines(release, url)
    commit_options(project, options)
    (project / "config").mkdir()
    (project / "config/config.exs").write_text(f"import Config\n\n{selector}\n")
