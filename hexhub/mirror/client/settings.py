"""The settings of one upstream."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, TypeAlias

from yarl import URL

from hexhub.formats.configuration.upstream_options import VerifyMode
from hexhub.mirror.client.organization_key import OrganizationKey
from hexhub.schema import PUBLIC

Site: TypeAlias = Literal["repo", "api", "builds"]


@dataclass(frozen=True, slots=True, kw_only=True)
class UpstreamSettings:
    """Upstream URLs and request limits. Times are in seconds."""

    urls: dict[Site, str]
    name: str = PUBLIC
    """The repository name in its signed files. One `Mirror` holds all state of one upstream."""
    timeout_s: float = 30.0
    is_timeout_set: bool = False
    """Whether an operator chose `timeout_s`. It then also ends an archive that keeps arriving."""
    wait_s: float = 2.0
    """Timeout for connecting and for revalidating a cached file."""
    retry_attempts: int = 3
    retry_delay_s: float = 1.0
    connections: int = 32
    polling: bool = True
    """Whether the signed lists are polled while the mirror is in use."""
    read_ahead: int = 0
    """The bytes per minute for files that no client has requested yet."""
    complete: bool = False
    """Whether the complete mirror is turned on. It applies only to the public upstream."""
    verify: VerifyMode = "signature"
    ca_file: Path | None = None
    offline: bool = False
    paused: bool = False
    """Whether an administrator paused the mirror, and the node is not configured as offline."""
    is_pause_set: bool = False
    """Whether an administrator paused the mirror, on any node."""
    key_unknown: bool = False
    """Whether no file can be verified, since the upstream's key is not configured."""
    auth_key: str | None = field(default=None, repr=False)
    """The Authorization header for the host of the repository."""
    organization_key: OrganizationKey | None = field(default=None, repr=False)
    """Sends `auth_key`, or a token for it, if the upstream is a hex.pm organization."""
    user_agent: str = "HexHub"
    allowed: Callable[[str], bool] | None = None
    """Restricts the IP addresses of the upstream and its redirects."""

    @property
    def hides_unrequested(self) -> bool:
        """Administrators pause the mirror during incidents, when such files may be unsafe."""
        return self.paused or self.is_pause_set or (self.offline and not self.complete)

    @property
    def has_hub_url(self) -> bool:
        """Whether the public upstream has the URL of another hub's merged repository."""
        return self.name == PUBLIC and self.urls["repo"].endswith("/repo")

    @property
    def root_url(self) -> str:
        """The repository's URL or, for an organization, that of the server that hosts it."""
        url = self.urls["repo"]
        return url if self.name == PUBLIC else url.removesuffix(f"/repos/{self.name}")

    def credentials(self, site: Site) -> dict[str, str]:
        """Return a site's authorization headers; empty unless it has the repository's origin."""
        if (
            self.auth_key is None
            or URL(self.urls[site]).origin() != URL(self.urls["repo"]).origin()
        ):
            return {}
        return {"Authorization": self.auth_key}
