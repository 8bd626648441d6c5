"""Simulates an unavailable upstream."""

from aiohttp.web import Response


async def unavailable(_):
    return Response(status=503)
