"""A transport with fixed responses, for tests of doctor checks."""

import json
from contextlib import nullcontext

from hexhub.cli.common.transport import Response


class StubTransport:
    def __init__(self, responses):
        self._responses = responses

    def open(self, request):
        body = json.dumps(self._responses[request.path]).encode()
        return nullcontext(Response(200, {}, iter([body])))
