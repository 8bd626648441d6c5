"""The response cache retains the responses that are in use."""

import random
from types import SimpleNamespace

from hexhub.http.response_cache.cache import OVERHEAD, CachedResponse, ResponseCache

SIZE = 100 * OVERHEAD


def add(cache, name, body=b""):
    response = CachedResponse(name, b"", (), None, b"", b"", b"", "/", "GET", 200)
    assert cache.add(response, body, None)


def hit(cache, name):
    if entry := cache.entries.get((name, b"")):
        entry.refresh_at = 1.0  # as the lookup does
    return entry is not None


def empty():
    return ResponseCache(SimpleNamespace(is_current=lambda stamp: True), SIZE)


def test_files_with_one_request_do_not_displace_those_in_use():
    cache, used = empty(), [b"used %d" % number for number in range(60)]
    for name in used:
        add(cache, name)
        hit(cache, name)
    for number in range(1000):
        add(cache, b"once %d" % number)
    assert all(hit(cache, name) for name in used)


def test_new_files_in_use_replace_those_that_no_longer_are():
    cache = empty()
    for age in (b"old", b"new"):
        names = [b"%b %d" % (age, number) for number in range(70)]
        for name in names * 4:
            if not hit(cache, name):
                add(cache, name)
                hit(cache, name)
        assert all(hit(cache, name) for name in names)


def test_the_size_stays_within_the_limit():
    cache, seeded = empty(), random.Random(1)
    for _ in range(5000):
        name = b"%d" % seeded.randrange(200)
        if seeded.random() < 0.1 and (entry := cache.entries.get((name, b""))):
            cache.remove(entry.response)
        elif seeded.random() < 0.2 or not hit(cache, name):
            add(cache, name, bytes(seeded.randrange(10 * OVERHEAD)))
        assert sum(each.cost for each in cache.entries.values()) == cache._bytes <= SIZE
