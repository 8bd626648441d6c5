"""The steps of a journey. Each uses only the hub's pages and the commands that they display.

A `page` is one user's browser window, and the organization is `acme`.
"""

import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pyotp
import yaml
from playwright.sync_api import expect

from tests.end_to_end.journey import projects
from tests.end_to_end.support.setup_lab import replace_in
from tests.support import setup_page
from tests.support.node import COMMAND_S, PASSWORD
from tests.support.polling import until
from tests.support.processes import Started

UPLOAD_OVERHEAD_BYTES = 64 * 1024
"""TLS handshakes and records, headers, and the small requests around an upload."""
PROMPT = re.compile(
    r"(?P<link>https://\S+user_code=\w+)\W|(?P<code>Enter OTP code:|Please try again:)|\[y/?n\]",
    re.I,
)


def submit(page, button, **fields):
    """Fill in the form that has this button, and wait for the next page."""
    target = page.get_by_role("button", name=button, exact=True)
    form = page.locator("form", has=target)
    for name, value in fields.items():
        field = form.locator(f"[name={name}]")
        is_list = field.evaluate("field => field.tagName") == "SELECT"
        (field.select_option if is_list else field.fill)(value)
    with page.expect_navigation() as navigation:
        target.click()
    assert navigation.value.ok, page.inner_text("body")


def copy(page, label):
    return setup_page.block(page.content(), label)


def copy_from_setup(page, label):
    page.goto("/setup/plain" if label.startswith("Plain") else "/setup")
    return copy(page, label)


# Accounts


def create_administrator(hub, page, name):
    file = Path(hub.node.environment["DATA_DIR"]) / "first-run"
    page.goto(until(lambda: file.exists() and file.read_text().strip(), "the first-run link"))
    submit(page, "Create account", username=name, email=f"{name}@example.org", password=PASSWORD)


def create_organization(page):
    """Start from the checklist that the first run opens."""
    page.get_by_role("link", name="Create an organization").click()
    submit(page, "Create organization", name="acme")


def invite(page, name, role="write"):
    """Return the invitation link."""
    page.goto("/orgs/acme/invitations")
    submit(page, "Invite members", email=f"{name}@example.org", role=role)
    return copy(page, "Invitation link")


def accept_invitation(page, link, name):
    page.goto(link)
    submit(page, "Create account and join", username=name, password=PASSWORD)


def create_publish_key(page):
    page.goto("/dashboard/keys")
    submit(page, "Create API key", name="publish", preset="publish-only")
    return copy(page, "New API key")


def create_ci_key(page):
    page.goto("/orgs/acme?show=keys")
    submit(page, "Create API key", key="ci", preset="fetch")
    return copy(page, "New API key")


# Clients


def authorize_device(page, link, *, enroll=False):
    """With `enroll`, return the authenticator app that the page has set up."""
    page.goto(link)
    app = None
    if enroll:
        submit(page, "Set up two-factor authentication")
        app = pyotp.TOTP(page.inner_text("main .steps code").replace(" ", ""))
        submit(page, "Enable", code=app.now())
        page.get_by_role("link", name="I saved these codes").click()
    submit(page, "Authorize")
    expect(page.locator("h1")).to_have_text("Device authorized")
    return app


def run_with_sign_in(page, laptop, script, *, enroll=False):
    """Run a command that needs one visit to the browser, and confirm its questions."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    printed, handled, links, app = "", 0, [], None
    with Started(
        ["bash", "-c", script], cwd=laptop.directory, env=laptop.environment, bufsize=0, **pipes
    ) as process:
        while chunk := process.stdout.read(4096):
            printed += chunk.decode(errors="replace")
            for prompt in PROMPT.finditer(printed, handled):
                handled = prompt.end()
                if not prompt["link"]:
                    process.stdin.write(f"{app.now() if prompt['code'] else 'y'}\n".encode())
                elif prompt["link"] not in links:
                    links.append(prompt["link"])
                    app = authorize_device(page, prompt["link"], enroll=enroll)
        assert (process.wait(COMMAND_S), len(links)) == (0, 1), printed
    laptop.printed.append(printed)
    return printed


def set_up_laptop(page, laptop):
    """Run the setup in the project, approve its sign-in, and accept the lines that it offers."""
    return run_with_sign_in(page, laptop, copy_from_setup(page, "mix, Laptop: Run once"))


def trust_upstream(hub, machine):
    """The transparent mirror relays the mock's signatures, and the mock cannot sign as hex.pm."""
    machine.run(
        f"cd && MIX_HOME={hub.mix_home} mix hex.repo set hexpm --public-key {hub.upstream_key}"
    )


def set_up_plain_laptop(hub, page, laptop):
    """Generate a key on the page, run its commands, and add the publish guard to the project."""
    laptop.run(f"HEX_MIRROR={hub.url} mix local.hex --force")
    trust_upstream(hub, laptop)
    page.goto("/setup/plain")
    submit(page, "Generate API key", preset="fetch")
    laptop.run(copy(page, "Plain setup, Laptop: Run once"))
    guard = copy(page, "Plain setup, Publish a package: Prevent publishing")
    replace_in(laptop.directory / "mix.exs", "app: :ledger,", f"app: :ledger,\n{guard}")


def set_up_runner(page, runner, tool):
    """Set up a CI runner that already has Hex, and return the script that fetches."""
    *setup, select, fetch = copy_from_setup(page, f"{tool}, CI: Run at the start").splitlines()
    runner.run(setup_page.without_installation("\n".join(setup)))
    return f"{select}\n{fetch}"


def publish_command(page, key, section="mix, Laptop"):
    command = copy_from_setup(page, f"{section}, Publish a package: Publish to acme")
    return command.replace("=KEY", f"={key}")


@contextmanager
def uploaded_once(hub, key, *files):
    """Assert that the block uploads these files of the repository, and little else."""
    before = hub.link.up.bytes
    yield
    sent = hub.link.up.bytes - before
    responses = [hub.node.request("GET", f"/repos/acme/{file}", key=key) for file in files]
    assert [each.status for each in responses] == [200] * len(files)
    size = sum(len(each.body) for each in responses)
    assert size <= sent <= size + UPLOAD_OVERHEAD_BYTES, f"{files}: sent {sent / size:.2f} times"


def assert_releases_are_uploaded_once(hub, page, count):
    """Publish versions of the library from a new laptop, without their docs."""
    laptop = hub.machine("laptop")
    projects.write(laptop.directory, projects.library())
    set_up_laptop(page, laptop)
    laptop.run("mix deps.get")
    fetch_key = create_ci_key(page)
    publish = publish_command(page, create_publish_key(page))

    for patch in range(1, count + 1):
        replace_in(laptop.directory / "mix.exs", f'"1.0.{patch - 1}"', f'"1.0.{patch}"')
        with uploaded_once(hub, fetch_key, f"tarballs/ledger-1.0.{patch}.tar"):
            laptop.run(publish.replace("hex.publish", "hex.publish package"))


def run_ci_job(page, runner, section="mix, CI"):
    """The runner needs the secret HUB_KEY."""
    job = yaml.safe_load(copy_from_setup(page, f"{section}, GitLab CI: Run the tests"))["test"]
    return runner.run("\n".join(job["script"]))


# Documentation


def open_docs(page, package):
    """Follow the link on the package's page."""
    page.goto(f"/packages/acme/{package}")
    page.locator("main").get_by_role("link", name="Documentation").first.click()
    expect_docs_page(page, "Overview")


def expect_docs_page(page, title):
    """ExDoc's style sheet replaces the serif font, and its script fills the sidebar."""
    expect(page.locator("#content h1").first).to_contain_text(title)
    expect(page.locator("body")).to_have_css("font-family", re.compile("sans-serif"))
    expect(page.locator("#sidebar .full-list a:visible", has_text=title).first).to_be_visible()


def read_guide(page, title):
    page.locator("#sidebar").get_by_role("link", name=title, exact=True).click()
    expect_docs_page(page, title)
    image = page.get_by_alt_text("Diagram")
    expect(image).to_have_js_property("complete", True)
    expect(image).to_have_js_property("naturalWidth", projects.IMAGE_PIXELS)


def follow_reference(page, function):
    page.locator("#content").get_by_role("link", name=function).click()
    expect_docs_page(page, function.rpartition(".")[0])
