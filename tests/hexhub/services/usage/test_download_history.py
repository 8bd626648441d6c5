"""The download history's buffer, its daily writes, and its bounds."""

from datetime import timedelta

import pytest

from cluster import NoLeader, Transaction
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import download_history
from hexhub.domain.catalog.download_history_search import Filter, search
from hexhub.formats.repository.download_events import DownloadedRelease, Downloader
from hexhub.http.readers import messages
from hexhub.monitoring.metrics import request_stats
from hexhub.schema import DownloadRecord, LocalValue, MemberSettings
from hexhub.services.usage import download_history as recording, download_history_cleanup
from tests.hexhub.services.usage.download_events import events

DAY_S = 86_400


def day(hub, ago=0):
    return (hub.clock.now().date() - timedelta(days=ago)).isoformat()


def page(hub):
    with hub.hub.store.view() as view:
        return search(view, viewers.UNRESTRICTED, Filter(), days=90, size=1000)


async def test_a_pair_is_written_once_a_day_and_late_reports_extend_it(hub):
    store, recorder = hub.hub.store, hub.hub.download_history
    hub.clock.stop()

    async def write(recorder, ip):
        recorder.add(events(1, ip=ip))
        await recorder.flush()
        with store.view() as view:
            return view.revision(DownloadRecord)

    revision = await write(recorder, "192.0.2.1")
    assert await write(recorder, "192.0.2.2") == revision
    assert await write(recording.DownloadRecorder(store, hub.hub.now), "192.0.2.3") == revision
    hub.clock.advance(DAY_S)
    await write(recorder, "192.0.2.4")
    await store.transact(download_history.record, day(hub, 5), events(1))
    assert [entry[-3:] for entry in page(hub).entries] == [(day(hub, 5), day(hub), "192.0.2.4")]


@pytest.mark.parametrize(("limit", "size"), [("PAIRS_MAX", 150), ("VALUES_MAX", 152)])
async def test_an_outage_retains_the_buffer_and_reports_its_overflow(hub, monkeypatch, limit, size):
    async def fail(*_):
        raise NoLeader("no quorum")

    monkeypatch.setattr(recording, limit, size)
    monkeypatch.setattr(request_stats, "DOWNLOADS_MAX", 155)
    hub.clock.stop()
    recorder, hits = hub.hub.download_history, request_stats.RequestStats()
    recorder.sources.append(hits.take_downloads)
    for event in events(157) + events(3):
        hits.add_download(*event)
    with monkeypatch.context() as outage:
        outage.setattr(type(hub.hub.store), "transact", fail)
        with pytest.raises(NoLeader):
            await recorder.flush()
    hub.clock.advance(DAY_S)
    await recorder.flush()
    recorder.add(events(1, "zebra"))
    await recorder.flush()
    found = page(hub)
    assert [entry.last_day for entry in found.entries] == [day(hub, 1)] * 150 + [day(hub)]
    assert found.dropped == 7
    assert found.limits[0].endswith("was full: 7.")


@pytest.mark.extended
@pytest.mark.parametrize(
    ("local_days", "other_days", "rows_max", "remaining", "dropped"),
    [(90, 90, 2000, 605, 0), (0, 90, 2000, 605, 0), (90, 0, 5, 5, 600), (0, 0, 2000, 0, 0)],
)
async def test_cleanup_enforces_the_retention_period_and_row_limit(
    hub, monkeypatch, local_days, other_days, rows_max, remaining, dropped
):
    monkeypatch.setattr(download_history, "ROWS_MAX", rows_max)
    hub.clock.stop()
    store = hub.hub.store

    def publish_setting(tx):
        for row in list(tx.scan(MemberSettings)):
            tx.delete(row)
        values = {download_history_cleanup.SETTING: LocalValue(text=str(other_days))}
        tx.put(MemberSettings(member="other", values=values))

    await store.transact(publish_setting)
    await store.transact(download_history.record_gap, day(hub, 91), 3)
    for ago, count in ((91, 600), (90, 600), (0, 5)):
        await store.transact(download_history.record, day(hub, ago), events(count, f"p{ago}"))
    await download_history_cleanup.task(store, hub.hub.now, lambda: local_days).step()
    found = page(hub)
    assert [entry.package for entry in found.entries] == (["p0"] * 5 + ["p90"] * 600)[:remaining]
    assert found.dropped == dropped


async def test_the_longest_names_fit_a_transaction_and_a_message(hub):
    name = "n" * 128
    key = Downloader(f"user:{name}", "publisher", "1" * 36, "🔑" * 128)
    longest = [
        (key, DownloadedRelease(name, "p" * 255, f"1.0.0-{'v' * 250}{n}", True, name), "i" * 64)
        for n in range(recording.BATCH_MAX)
    ]

    def record(tx):
        download_history.record(tx, day(hub), longest)
        return tx.size

    assert await hub.hub.store.transact(record) < Transaction.SIZE_MAX / 2
    assert len(page(hub).entries) == len(longest)
    message = messages.ReaderDownloads(longest[: messages.DOWNLOADS_MAX], 0)
    assert len(messages.encode(message)) < messages.MESSAGE_MAX
