"""The operator route that reports compromised authorities in a node's outbound trust store."""

from __future__ import annotations

import asyncio

from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.runtime.outbound import compromised_roots
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec

routes = Routes(operator_pipeline)


@routes.get("/trust-store", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="{compromised: [{name: str, files: [str]}], mirrors_over_https: bool}",
)
async def show(hub: Hub) -> object:
    """List the compromised root CAs that this node trusts. One without `files` needs a restart."""
    files = await asyncio.to_thread(compromised_roots.find_in_files, hub.access_settings.ca_file)
    names = sorted({*files, *compromised_roots.find_in_memory()})
    mirrors = [hub.mirror, *(each.mirror for each in hub.upstreams)]
    upstreams = [mirror.upstream.settings for mirror in mirrors if mirror is not None]
    return {
        "compromised": [{"name": name, "files": files.get(name, [])} for name in names],
        "mirrors_over_https": any(
            each.urls["repo"].startswith("https:") and not each.offline for each in upstreams
        ),
    }
