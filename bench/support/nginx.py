"""The baseline server: nginx with one worker and a buffered access log."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.support import nodes
from bench.support.nodes import BenchNode
from tests.ports import free_port


def needed() -> None:
    """Exit with a message if nginx or wrk is not installed."""
    missing = [tool for tool in ("nginx", "wrk") if shutil.which(tool) is None]
    if missing:
        sys.exit(f"not installed: {', '.join(missing)}")


@contextmanager
def serving(folder: Path, server: str, http: str = "") -> Iterator[BenchNode]:
    """Run nginx with these server directives, storing its files in `folder`."""
    folder.mkdir(exist_ok=True)
    port = free_port()
    user = "user root;" if os.geteuid() == 0 else ""  # the folder is nobody else's to read
    config = folder / "nginx.conf"
    config.write_text(
        f"""
{user}
worker_processes 1;
daemon off;
pid {folder}/nginx.pid;
error_log {folder}/nginx.log;
events {{ worker_connections 16384; }}
http {{
  access_log {folder}/access.log combined buffer=64k flush=1s;
  sendfile on;
  tcp_nopush on;
  keepalive_requests 1000000;
  open_file_cache max=1000;
  {http}
  server {{ listen 127.0.0.1:{port} backlog=4096; default_type application/octet-stream; {server} }}
}}
"""
    )
    command = ["nginx", "-c", str(config), "-p", str(folder)]
    with nodes.ended(subprocess.Popen(command, stderr=subprocess.DEVNULL)) as process:
        member = BenchNode.of(port, {}, process)
        member.wait_until_it_listens()
        yield member
