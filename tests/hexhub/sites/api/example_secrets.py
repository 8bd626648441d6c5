"""Package files that contain a fake secret."""

from __future__ import annotations

import random

from tests.hexhub.sandbox.secret_scan.scanning import TOKEN
from tests.hexhub.sandbox.secret_scan.texts import matching

SECRET = matching(TOKEN.pattern, random.Random(3)).strip()
WITH_SECRET = {"lib/a.ex": f"defmodule A do\n  @key {SECRET!r}\nend\n".encode()}
PASSWORD = "a good password"
