"""Calls MCP tools."""


async def call_tool(user, tool="read_docs", **arguments):
    params = {"name": tool, "arguments": {"package": "core", **arguments}}
    response = await user.post(
        "/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    )
    return response.value["result"]["content"][0]["text"]
