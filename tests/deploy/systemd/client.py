"""A client that publishes and downloads through Caddy, and remembers the acknowledged releases."""

import itertools
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.end_to_end.support.production_install import CA
from tests.hexhub.packages import package
from tests.support.debian_machine import HOST
from tests.support.polling import until

URL = f"https://{HOST}"
UNAVAILABLE = {0, 502, 503, 504}


class Client:
    def __init__(self, first, folder):
        permissions = "--permission api --permission repositories"
        self._key = first.run(f"hexhub key create load --user mara {permissions}").stdout.strip()
        self._ca = folder / "ca.pem"
        self._ca.write_text(first.run(f"cat {CA}").stdout)
        self._numbers = itertools.count()
        self.releases = {}
        until(lambda: self.publish() == 201, "the first publish")

    def _request(self, url, body=None):
        command = ["curl", "-s", "-m15", "--noproxy", "*", "-w%{http_code}", "--cacert", self._ca]
        command += ["--resolve", f"{HOST}:443:10.0.0.1", "-H", f"Authorization: {self._key}", url]
        if body:
            command += ["-H", "Content-Type: application/octet-stream", "--data-binary", "@-"]
        output = subprocess.run(command, input=body, capture_output=True, check=False).stdout
        return int(output[-3:]), output[:-3]

    def publish(self):
        name = f"pine{next(self._numbers)}"
        tarball = package(name)
        status, _ = self._request(f"{URL}/api/repos/acme/publish", tarball)
        if status == 201:
            self.releases[name] = tarball
        return status

    def download(self, name, url=URL):
        status, body = self._request(f"{url}/repos/acme/tarballs/{name}-1.0.0.tar")
        assert status != 200 or body == self.releases[name]
        return status

    @contextmanager
    def load(self, label, *, has_downtime=False):
        """Publishes may be refused during an election. Downloads may fail only with downtime."""
        publishes, downloads, stop = Counter(), Counter(), threading.Event()
        earlier = itertools.cycle(list(self.releases))

        def repeat():
            while not stop.wait(0.5):
                publishes[self.publish()] += 1
                downloads.update(self.download(next(earlier)) for _ in range(3))

        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(repeat)
            try:
                yield
                before = publishes[201]
                until(lambda: publishes[201] > before or running.done(), "publishing continues")
            finally:
                stop.set()
            running.result()
        print(f"{label}: publishes {dict(publishes)}, downloads {dict(downloads)}")
        assert publishes.keys() - UNAVAILABLE == {201}
        assert downloads.keys() - (UNAVAILABLE if has_downtime else set()) == {200}

    def assert_complete(self, machines):
        """Every machine serves every acknowledged release, and Caddy accepts a new one."""
        until(lambda: self.publish() == 201, "a publish")
        for machine, name in itertools.product(machines, self.releases):
            assert self.download(name, f"http://{machine.address}:4000") == 200, (
                machine.name,
                name,
            )
