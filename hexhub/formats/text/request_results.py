"""The labels that pages and commands show for the results of upstream requests."""

REQUEST_RESULTS = {
    "ok": "succeeded",
    "not_modified": "unchanged",
    "missing": "not found",
    "wrong": "with an invalid response",
    "failed": "failed",
}
