"""The pipeline of the operator's routes: JSON in, JSON out.

Whoever can open the socket may do everything: its file mode is the permission.
"""

from __future__ import annotations

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.errors import HubError
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import OPERATOR_SOCKET, Handler
from hexhub.sites.operator.explaining import explained

OPERATOR = OPERATOR_SOCKET


async def control(call: Call, handler: Handler) -> StreamResponse:
    """Errors have the same form as those of the API."""
    try:
        return await handler(call)
    except (HubError, ClusterError) as error:
        said = explained(call, error) if isinstance(error, HubError) else error
        return responses.error_object(call, said, "json")


def answer(value: object, status: int = 200) -> Response:
    """A value as JSON."""
    return Response(status=status, body=msgspec.json.encode(value), content_type="application/json")
