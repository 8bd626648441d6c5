"""The certificate authorities that outbound connections trust."""

from __future__ import annotations

import ssl
from pathlib import Path


def client_context(ca_file: Path | str | None) -> ssl.SSLContext:
    """Return a context that trusts the system's authorities and those in `ca_file`.

    This reads files, so call it once or on a thread. Raises OSError.
    """
    # `create_default_context(cafile=...)` would load that file instead of the system's.
    context = ssl.create_default_context()
    if ca_file is not None:
        context.load_verify_locations(ca_file)
    return context
