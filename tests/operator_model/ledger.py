"""The model: the writes that the hub has acknowledged, and a client that keeps adding to them."""

import hashlib
import http.client
import itertools
import random
import threading
from contextlib import contextmanager
from dataclasses import dataclass, field

from tests.hexhub.packages import package

ORGANIZATION = "acme"
PAUSE_S = 0.5
UNREACHABLE = (OSError, http.client.HTTPException)


def tarball_path(name):
    return f"/repos/{ORGANIZATION}/tarballs/{name}-1.0.0.tar"


def checksum(content):
    return hashlib.sha256(content).hexdigest()


@dataclass
class Ledger:
    releases: dict[str, str] = field(default_factory=dict)
    """The checksum of each package's only release."""
    revoked_keys: list[str] = field(default_factory=list)

    def copy(self):
        return Ledger(dict(self.releases), list(self.revoked_keys))


class Publisher:
    """Publishes through nginx and random members in the background, and records each success."""

    def __init__(self, site):
        self._site = site
        self._numbers = itertools.count()
        self._random = random.Random(0)
        self._running = threading.RLock()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.errors = []

    def publish(self, node):
        """Try to publish a new package. Returns its name if the node acknowledged it."""
        name = f"pkg{next(self._numbers)}"
        content = package(name)
        try:
            response = node.publish(content, self._site.key, ORGANIZATION)
        except UNREACHABLE:
            return None
        if response.status in (401, 403, 404, 500):  # another hub would not know the key
            self.errors.append(f"{node.name} returned {response.status} for {name}")
        if response.status != 201:
            return None
        self._site.ledger.releases[name] = checksum(content)
        return name

    def start(self):
        self._thread.start()

    def stop(self):
        self._stopped.set()
        if self._thread.ident is not None:
            self._thread.join()

    @contextmanager
    def paused(self):
        with self._running:
            yield

    def _run(self):
        while not self._stopped.wait(PAUSE_S):
            with self._running:
                if nodes := self._site.live():
                    self.publish(
                        self._random.choice([self._site.front, self._random.choice(nodes)])
                    )
