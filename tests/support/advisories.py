"""OSV records for tests."""


def record(id, *packages, day=1, rating="critical", versions=("1.0.0",), withdrawn=False, **more):
    """A record dated on a day of January 2026. A package is `NAME` or `REPOSITORY/NAME`."""
    date = f"2026-01-{day:02d}T00:00:00Z"
    value = {"id": id, "modified": date} | ({"withdrawn": date} if withdrawn else {})
    if packages:
        value["database_specific"] = {"severity": rating}
        value["affected"] = [
            {"package": {"purl": f"pkg:hex/{name}"}, "versions": list(versions)}
            for name in packages
        ]
    return value | more
