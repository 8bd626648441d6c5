"""The certificate authorities that outbound connections trust."""

from __future__ import annotations

import ssl
import threading
from pathlib import Path
from weakref import WeakSet

_contexts: WeakSet[ssl.SSLContext] = WeakSet()
_contexts_lock = threading.Lock()


def client_context(ca_file: Path | str | None) -> ssl.SSLContext:
    """Return a context that trusts the system's authorities and those in `ca_file`.

    This reads files, so call it once or on a thread. Raises OSError.
    """
    # `create_default_context(cafile=...)` would load that file instead of the system's.
    context = ssl.create_default_context()
    # Python 3.13 sets this flag, which rejects the CAs of common inspecting proxies. curl accepts them.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if ca_file is not None:
        context.load_verify_locations(ca_file)
    with _contexts_lock:
        _contexts.add(context)
    return context


def loaded_certificates() -> set[bytes]:
    """Return the authorities (DER) in this process's contexts.

    Call it on the event loop: in older Pythons, it is unsafe during another thread's handshake.
    """
    with _contexts_lock:
        contexts = list(_contexts)
    return {each for context in contexts for each in context.get_ca_certs(binary_form=True)}
