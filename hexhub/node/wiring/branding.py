"""The operator's title and logo, read from the settings."""

from __future__ import annotations

import hashlib
from pathlib import Path

import structlog

from hexhub.config import Config
from hexhub.hub import Branding, Logo

LOGO_MAX = 256 * 1024
"""Every page shows the logo, so a large one would make all of them slow."""
PICTURES = (
    (b"\x89PNG\r\n\x1a\n", "png", "image/png"),
    (b"\xff\xd8\xff", "jpg", "image/jpeg"),
    (b"GIF8", "gif", "image/gif"),
    (b"RIFF", "webp", "image/webp"),
)


def read(config: Config) -> Branding:
    """Load the configured title and logo. An invalid logo is logged and omitted."""
    branding = Branding(title=config.title.strip() or "HexHub")
    if config.logo is not None:
        try:
            branding.logo = _logo(config.logo)
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else str(error)
            structlog.get_logger().warning(
                "failed to load the logo", file=str(config.logo), reason=reason
            )
    return branding


def _logo(path: Path) -> Logo:
    with path.open("rb") as file:
        body = file.read(LOGO_MAX + 1)
    if len(body) > LOGO_MAX:
        raise ValueError(f"the file is larger than {LOGO_MAX // 1024} KiB")
    suffix, content_type = _kind(body)
    name = hashlib.sha256(body).hexdigest()[:12]
    return Logo(f"/assets/logo-{name}.{suffix}", body, content_type)


def _kind(body: bytes) -> tuple[str, str]:
    """Detect the file extension and media type from the content."""
    for start, suffix, content_type in PICTURES:
        if body.startswith(start):
            return suffix, content_type
    if b"<svg" in body[:4096]:
        return "svg", "image/svg+xml"
    raise ValueError("the file is not an SVG, PNG, JPEG, GIF or WebP image")
