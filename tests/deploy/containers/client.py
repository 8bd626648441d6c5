"""A client that publishes and fetches through a load balancer, and counts failures without retrying."""

import http.client
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

from tests.support import packages
from tests.support.polling import until

ALLOW_PUBLIC = "hexhub package public allow || true"  # 0.11.0 needs no such step
CREATE_KEY = "hexhub key create ci --user mara --permission api:write --json"


@dataclass
class Results:
    requests: int = 0
    failures: list = field(default_factory=list)


class Client:
    def __init__(self, host, port, created_key):
        self.address, self.key = (host, port), json.loads(created_key)["secret"]
        self.published, self._numbers = {}, itertools.count()
        until(lambda: self.publish() is None, self.publish)
        self.public_key = self.request("GET", "/public_key")

    def request(self, method, path, body=None):
        """The status and the body, or None and the error."""
        headers = {"user-agent": "container tests"}
        if body:
            headers |= {"authorization": self.key, "content-type": "application/octet-stream"}
        try:
            with closing(http.client.HTTPConnection(*self.address, timeout=15)) as connection:
                connection.request(method, path, body, headers)
                response = connection.getresponse()
                return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            return None, repr(error)

    def publish(self):
        """Publish a new release. Return the failure, if any."""
        version = f"1.0.{next(self._numbers)}"
        tarball = packages.tarball("oak", version, packages.mix_project("oak", version))
        status, body = self.request("POST", "/api/publish", tarball)
        if status != 201:
            return status, body
        self.published[version] = tarball
        return None

    def fetch(self, version=None):
        """Fetch a release, by default the first. Return the failure, if any."""
        version = version or next(iter(self.published))
        status, body = self.request("GET", f"/tarballs/oak-{version}.tar")
        return None if (status, body) == (200, self.published[version]) else (status, body[:200])

    def assert_hub_is_whole(self):
        """The hub has its signing key and every acknowledged release, and accepts another."""
        until(lambda: self.publish() is None, "a publish")
        for version in self.published:
            until(lambda version=version: self.fetch(version) is None, f"oak {version}", 30)
        assert self.request("GET", "/public_key") == self.public_key

    @contextmanager
    def traffic(self, operation):
        """Fetch about ten times and publish once per second. Yields the results of both."""
        stop, fetches, publishes = threading.Event(), Results(), Results()

        def repeat(request, results, pause_s):
            while not stop.wait(pause_s):
                results.requests += 1
                if failure := request():
                    results.failures.append(failure)

        with ThreadPoolExecutor() as pool:
            fetching = pool.submit(repeat, self.fetch, fetches, 0.1)
            publishing = pool.submit(repeat, self.publish, publishes, 1)
            try:
                yield fetches, publishes
            finally:
                stop.set()
        fetching.result()
        publishing.result()
        for name, each in (("fetches", fetches), ("publishes", publishes)):
            print(f"{operation}: {len(each.failures)} of {each.requests} {name} failed")
            assert each.requests
        self.assert_hub_is_whole()
