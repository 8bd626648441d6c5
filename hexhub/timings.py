"""The timings of a hub that concern real I/O: other processes, members, threads and services.

Advancing a clock cannot replace these waits, so tests set other values. A schedule or an expiry
time needs no entry: it is a constant beside its code, measured with `hexhub.clock`.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(kw_only=True, slots=True)
class Timings:
    """All values are in seconds."""

    # Tables
    scan_settle_s: float = 1.0
    """Much longer than the time between a change becoming visible and its notification."""
    last_flush_s: float = 3.0
    """The timeout for writing usage counters at shutdown. The last node to stop has no quorum."""
    voter_settings_wait_s: float = 6.0
    """How long a starting member waits for voters that have never published their settings."""

    # Sandbox
    inspection_s: float = 0.25
    """The CPU time limit per batch, so that a slow tarball does not delay later ones."""
    render_s: float = 4.0
    """The CPU time limit per rendering task."""
    render_wait_s: float = 1.0
    """How long a page waits for rendering before it shows the source text."""
    diff_s: float = 2.5
    """The time limit for diffing a page. Remaining files can be opened individually."""
    diff_highlight_s: float = 1.0
    """How long a page waits for highlighting. Unfinished files are plain until the next request."""

    # Mirror
    git_relay_wait_s: float = 15.0
    """How long an origin may take to begin a relayed response, before the stored one is sent."""
    slow_upstream_min_s: float = 0.5
    """A faster response never counts as slow, whatever UPSTREAM_WAIT is."""
    upstream_api_hang_s: float = 8.0
    """The upstream's API counts as unavailable after this wait. mix waits for 15 seconds."""
    mirror_store_delay_s: float = 0.025
    """How long a downloaded file that is served from memory waits for others to share its write."""
    mirror_store_wait_s: float = 3.0
    """How long clients wait for any other file's write, before they receive a temporary copy."""
    mirror_last_store_s: float = 2.0
    """How long a shutdown waits for the files that were served from memory to be stored."""
    slow_archive_s: float = 1.5
    """An archive that takes longer may be filling the link. Below the default connection timeout."""
    archive_download_s: float = 1800.0
    """The ceiling for an archive that keeps arriving."""
    upstream_hub_probe_s: float = 3.0
    """How often a node that waits for an upstream hub's archive checks that the hub responds."""
    peer_fetch_s: float = 10.0
    """How long a member may take to fetch a file, before this one requests it from the upstream.
    For an archive, it counts from the download's last progress."""
    peer_progress_s: float = 1.0
    """How often a node that waits for a member's archive queries its progress."""
    peer_check_s: float = 0.25
    """How often a node that waits for a member's file checks that the member is still reachable."""
    reused_stream_s: float = 1.0
    """An idle stream to a replaced host hangs. After this time, the request is repeated on a new
    stream, where it joins the member's running fetch."""
    lock_check_s: float = 40.0
    """The time for all upstream requests of one check; below a load balancer's usual timeout."""

    # Search
    search_wait_s: float = 2.0
    """How long a search waits for pending documentation, or for cached packages' metadata."""

    # Other services
    webhook_s: float = 10.0
    s3_connect_s: float = 3.0
    s3_retry_s: float = 0.2
    """The base of the exponential backoff for an interrupted download."""
    s3_probe_s: float = 2.0
    s3_outage_wait_s: float = 4.0
    """During an outage, a load balancer can try three nodes within the 15 s that Hex waits."""
    backup_listing_s: float = 4.0
    """Below the read timeouts of the generated proxy configurations, which would blame the node."""

    # Objects on other members
    object_fetch_wait_s: float = 7.0
    """How long a read waits for an object to be fetched from a member."""
    reachability_wait_s: float = 2.0
    """How long a health check waits for the voters to connect back."""
    backlog_query_s: float = 3.0
    backfill_retry_s: float = 2.0
    backfill_retry_max_s: float = 60.0
    copy_no_response_s: float = 10.0
    """A membership change fails if a required member is silent for this long."""
    copy_stall_s: float = 120.0
    """A membership change fails if no object is copied for this long."""
    leave_drain_s: float = 7.0
    """How long a node fails its health checks before it leaves. The chart's probe needs up to 4 s
    to notice, and Kubernetes then updates the Service."""
    stop_drain_s: float = 2.0
    """Likewise before it stops behind a proxy. The generated Caddyfile checks every second."""
    sharing_interval_s: float = 2.0
    sharing_retry_s: float = 10.0
    """The interval between tests of an unverified member. A starting member initiates one."""
    migration_interval_s: float = 2.0
    migration_poll_s: float = 1.0
    probation_s: float = 25.0
    """The time for the original of a copied hub to object: 2.5 of its ownership checks."""

    # Member health
    health_stall_s: float = 5.0
    """A request that takes longer causes a probe of its dependency."""
    health_probe_s: float = 8.0
    health_damping_s: float = 10.0
    """How long a member must fail beside a successful voter. Longer than a probe that hangs."""
    health_claim_s: float = 1.0
    """The time for a claim to reach the other voters, which ping each other three times in it."""

    # Administration
    inline_read_s: float = 2.0
    """A slower remote read becomes a job. Below the generated proxies' shortest read timeout."""
    job_result_wait_s: float = 1.0
    backup_keepalive_s: float = 20.0
    """The longest silence in a backup download, so that a proxy does not time out."""
    live_metrics_interval_s: float = 2.0
