"""The JSON request pipeline for operator routes.

The socket's file mode is the only access control: any process that can open it has full access.
"""

from __future__ import annotations

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.errors import HubError
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import OPERATOR_SOCKET, Handler
from hexhub.sites.operator.error_details import explain_error

OPERATOR = OPERATOR_SOCKET


async def operator_pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Run the handler and return errors in the API's JSON format, with added detail."""
    try:
        return await handler(call)
    except (HubError, ClusterError) as error:
        detailed = explain_error(call, error) if isinstance(error, HubError) else error
        return responses.error_object(call, detailed, "json")


def json_response(value: object, status: int = 200) -> Response:
    """Build a JSON response."""
    return Response(status=status, body=msgspec.json.encode(value), content_type="application/json")
