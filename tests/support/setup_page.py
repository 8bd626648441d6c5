"""Reads the snippets of a web page, and translates those that a shell cannot run directly."""

import html
import re

from hexhub.snippets import profile_name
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


def selector_of_0_6_0(url):
    return released_selector(releases.V0_6_0, url)


def released_selector(release, url):
    file = releases.check_out(release) / "hexhub/snippets/setup_script/selector.exs"
    return file.read_text().replace("@NAME@", profile_name(url)).replace("@PUBLIC_URL@", url)


def commit_lines(project, options, selector):
    """Add a selector and options to a project of `write_project`, and merge their aliases."""
    file, own = project / "mix.exs", "aliases: [docs: &docs/1"
    merged = (
        options.replace("aliases: [", f"{own}, ") if "aliases" in options else f"{options} {own}]"
    )
    file.write_text(file.read_text().replace(f"{own}]", merged))
    (project / "config").mkdir()
    (project / "config/config.exs").write_text(f"import Config\n\n{selector}\n")
