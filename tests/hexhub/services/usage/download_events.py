"""Example events for the download history."""

from hexhub.formats.repository.download_events import DownloadedRelease, Downloader


def events(count, name="plug", ip="192.0.2.1"):
    key = Downloader("user:mara", "key", "1", "ci")
    return [(key, DownloadedRelease("hexpm", name, f"1.0.{n}", True, ""), ip) for n in range(count)]
