"""Makes a change as mara through one interface, and returns its notices as the CLI prints them."""

import html
import json
import re
import shlex

from structlog.testing import capture_logs

from hexhub.actions.hub_config.hub_config import apply
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.configuration import hub_config_file
from hexhub.schema import Publisher
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import RemoteNode

PASSWORD = "a good password"
BANNER = re.compile(r'<p role="(alert|status)" class="break">(.*?)</p>', re.DOTALL)


class Interfaces:
    def __init__(self, node, mara, admin):
        self.node, self.hub, self.mara, self.admin = node, node.hub, mara, admin
        self.browser = Browser(node.hub)

    def expand(self, text):
        """Replace `{id}` with the ID of the first publisher, and `{last}` with the last one's."""
        with self.hub.hub.store.view() as view:
            ids = [row.id for row in view.scan(Publisher)] or [""]
        return text.replace("{id}", ids[0]).replace("{last}", ids[-1])

    async def socket(self, line):
        return _in_output(await self.node(*shlex.split(self.expand(line))))

    async def remote(self, line):
        node = RemoteNode(self.hub, self.node.data_dir, self.admin.authorization)
        return _in_output(await node(*shlex.split(self.expand(line))))

    async def admin_api(self, line, body=None):
        return await self._request(self.admin, "/api/admin", line, body)

    async def public_api(self, line, body=None):
        return await self._request(self.mara, "/api", line, body)

    async def public_api_with_code(self, line, body):
        code = grants.code(self.hub, await grants.second_factor(self.hub, "mara"))
        return await self._request(self.mara, "/api", line, body, headers={"x-hex-otp": code})

    async def _request(self, caller, prefix, line, body, **more):
        method, path = self.expand(line).split()
        content = {"data" if isinstance(body, bytes) else "json": body}
        response = await caller.request(method, prefix + path, **content, **more)
        assert response.status < 300, response.value
        value = response.value if response.status != 204 else {}
        header = response.headers.get("x-hex-message")
        return [
            f"{level}: {text}"
            for item in (*value.get("changes", ()), value)
            for level in ("warning", "note")
            for text in item.get(f"{level}s", ())
        ] + (["header: " + header.split('"')[1]] if header else [])

    async def form(self, path, fields=None):
        return await self._banners(await self.post(path, fields or {}))

    async def confirmed_form(self, path, fields):
        """The form must save nothing before the confirmation, and not repeat the warning."""
        before = await self._export()
        page = await self.post(path, fields)
        assert (page.status, await self._export()) == (422, before)
        shown = page.text.partition("<h1>Confirm this change")[2].partition("Nothing has been")[0]
        paragraphs = re.findall(r'<p(?: role="alert")?>(.*?)</p>', shown)
        later = await self._banners(await self.browser.submit(page, path))
        return [f"warning: {html.unescape(' '.join(paragraphs))}", *later]

    async def post(self, path, fields):
        if not self.browser.cookies:
            await self.browser.sign_in("mara", PASSWORD)
        csrf = (await self.browser.get("/dashboard")).form("/dashboard/profile").fields["csrf"]
        expanded = {name: self.expand(value) for name, value in fields.items()}
        return await self.browser.post(path, {"csrf": csrf} | expanded)

    async def _banners(self, page):
        assert page.status in (200, 303), page.text
        if page.status == 303:
            page = await self.browser.get(page.location)
        levels = {"alert": "warning", "status": "note"}
        return [
            f"{levels[role]}: {html.unescape(text)}" for role, text in BANNER.findall(page.text)
        ]

    async def file(self, patch, options=""):
        """Apply the hub's export with a JSON merge patch."""
        return await self.apply(await self._patch(patch), f"--prune {options}")

    async def file_plan(self, patch):
        return await self.file(patch, "--plan")

    async def file_api(self, patch):
        return await self.admin_api("PUT /configuration?prune=true", await self._patch(patch))

    async def file_automatic(self, patch):
        hub, file = self.hub.hub, hub_config_file.read(json.dumps(await self._patch(patch)))
        with capture_logs() as lines:
            changes, _ = await apply(hub, OPERATOR, [file], hub.now(), prune=True)
        levels = {"warning": "warning", "info": "note"}
        logged = [f"{levels[line['log_level']]}: {line['reason']}" for line in lines]
        return logged + [f"warning: {text}" for each in changes for text in each.warnings]

    async def apply(self, config, options=""):
        (path := self.hub.folder / "hub.yaml").write_text(json.dumps(config))
        return await self.socket(f"apply -f {path} {options}")

    async def _export(self):
        return json.loads((await self.node("export", "--json")).out)

    async def _patch(self, patch):
        config = await self._export()
        if patch:  # an unchanged file has its notices at every apply
            assert await self.apply(config) == []
        return _merge(config, patch)


def _merge(value, patch):
    if not isinstance(patch, dict):
        return patch
    merged = value | {key: _merge(value.get(key, {}), each) for key, each in patch.items()}
    return {key: each for key, each in merged.items() if each is not None}


def _in_output(output):
    assert output.code == 0, output
    return re.findall(r"(?m)^(?:warning|note): .*", output.err)
