"""Gleam has hex.pm's host names and public key built in. These helpers point it at a node."""

import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from tests.hexhub.http import certificates
from tests.support.node import ROOT

BEGIN, END = b"-----BEGIN PUBLIC KEY-----", b"-----END PUBLIC KEY-----"
HOSTS = ("hex.pm", "repo.hex.pm")
TLS_RELAY = """
import asyncio, ssl, sys
from functools import partial
from bench.support.delayed_link import relay

async def main(port, certificate, key):
    (context := ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)).load_cert_chain(certificate, key)
    connect = partial(relay, "127.0.0.1", int(port), 0)
    async with await asyncio.start_server(connect, "127.0.0.1", 443, ssl=context):
        print(flush=True)
        await asyncio.to_thread(sys.stdin.read)

asyncio.run(main(*sys.argv[1:]))
"""


def copy_with_key(public_key: bytes, copy: Path) -> None:
    """Copy the program, and replace its built-in public key of hex.pm."""
    program = Path(shutil.which("gleam") or "").read_bytes()
    start = program.index(BEGIN)
    end = program.index(END, start) + len(END)
    assert end - start == len(public_key)
    copy.parent.mkdir()
    copy.write_bytes(program[:start] + public_key + program[end:])
    copy.chmod(0o755)


@contextmanager
def relaying_https(folder, port):
    """In a private network, serve a port as `HOSTS`. Yield the certificate's path."""
    certificate, key = certificates.write(folder, HOSTS[0], "hub", HOSTS[1])
    command = [sys.executable, "-c", TLS_RELAY, *map(str, (port, certificate, key))]
    with subprocess.Popen(
        command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as relay:
        try:
            relay.stdout.readline()
            yield certificate
        finally:
            relay.kill()
