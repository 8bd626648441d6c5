"""Downloads the files that no client has requested, within limits that protect the clients."""
