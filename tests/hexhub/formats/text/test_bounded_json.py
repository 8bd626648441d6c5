"""The limit on JSON values."""

import json
import random

import pytest

from hexhub.errors import TooLarge
from hexhub.formats.text import bounded_json


def test_limit_counts_values_whatever_the_strings_contain():
    rng = random.Random(1)
    for count in range(1, 100):
        texts = ["".join(rng.choices('\\",[{a', k=rng.randrange(8))) for _ in range(count)]
        for value in (texts, {f"{n}{text}": text for n, text in enumerate(texts)}):
            data = json.dumps(value).encode()
            assert bounded_json.decode(data, count) == value
            with pytest.raises(TooLarge):
                bounded_json.decode(data, count - 1)


async def test_request_with_too_many_values_is_413(hub):
    for count, status in ((50_000, 401), (100_001, 413)):
        assert (await hub.nobody.post("/api/keys", {"name": [0] * count})).status == status
