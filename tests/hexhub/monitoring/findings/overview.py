"""Reads the findings and the usage totals on the administration overview."""

from bs4 import BeautifulSoup

from tests.support.polling import eventually


async def checked_overview(browser):
    """Press the button, and return the page with the new results."""
    assert (await browser.send("/admin", "/admin/checks")).location == "/admin"
    await eventually(lambda: not browser.hub.hub.checks.is_renewing)
    return (await browser.get("/admin")).text


def listed(page, severity):
    """The text of the findings of one severity, by ID."""
    found = {}
    for item in BeautifulSoup(page, "html.parser").select(f".findings [data-level={severity}]"):
        found[item["data-check"]] = found.get(item["data-check"], "") + " ".join(item.text.split())
    return found


def entries(page):
    """The impact and title of each entry that is not a note."""
    items = BeautifulSoup(page, "html.parser").select(".findings > :not([data-impact=note])")
    return [(each["data-impact"], each.strong.text) for each in items]


def usage_rows(page):
    """The cells of the table of daily figures, by row and column."""
    titles, *rows = BeautifulSoup(page, "html.parser").select("#daily-figures tr")
    names = list(titles.stripped_strings)[1:]
    cells = (list(row.stripped_strings) for row in rows)
    return {day: dict(zip(names, values, strict=True)) for day, *values in cells}
