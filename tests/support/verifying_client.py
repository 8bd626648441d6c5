"""A registry client that verifies the key chain and the freshness header.

It stands in for Hex 2.8 where that is not installed, and shares no code with the mock or the hub.
"""

import gzip
from base64 import b64decode
from collections import defaultdict
from dataclasses import dataclass
from hashlib import sha256
from io import BytesIO

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.hashes import SHA256, SHA384
from cryptography.hazmat.primitives.serialization import load_der_public_key

ACTIVE = 1
ROOT_THRESHOLD = 2
MIN_LIST_VERSION = 3
DIGESTS = {"secp256r1": SHA256, "secp384r1": SHA384}


class Rejected(Exception):
    """A response failed verification."""


@dataclass(frozen=True)
class Verified:
    status: int
    header: str
    etag: str
    body: bytes
    """After a 304, the cached body."""


def _read_varint(stream):
    value = shift = 0
    while (byte := stream.read(1)[0]) & 0x80:
        value, shift = value | (byte & 0x7F) << shift, shift + 7
    return value | byte << shift


def _decode(message):
    """Return the values of a protobuf message by field number."""
    stream, fields = BytesIO(message), defaultdict(list)
    while stream.tell() < len(message):
        number, wire_type = divmod(_read_varint(stream), 8)
        assert wire_type in (0, 2), wire_type
        value = _read_varint(stream)
        fields[number].append(stream.read(value) if wire_type else value)
    return fields


def _entries(signatures):
    return [(each[1][0], each[2][0]) for each in map(_decode, signatures)]


def _count_signers(keys, signatures, kind, content):
    """Count the distinct keys that have a valid signature."""
    by_id, signers = {sha256(der).digest(): load_der_public_key(der) for der in keys}, set()
    message = b"hex-registry-%s\n%s" % (kind.encode(), content)
    for key_id, der in signatures:
        if key := by_id.get(key_id):
            try:
                key.verify(der, message, ECDSA(DIGESTS[key.curve.name]()))
            except InvalidSignature:
                continue
            signers.add(key_id)
    return len(signers)


class VerifyingClient:
    """`request(method, path, headers=...)` returns a response, and `now()` a datetime."""

    def __init__(self, request, roots, now):
        self.request, self.roots, self.now = request, roots, now
        self.cache = {}
        self.retried = []
        """The errors that caused a refetch. A test checks these, because a retry hides a fault."""
        self._signing_list = None
        self._versions = {"intermediate": MIN_LIST_VERSION, "signing": MIN_LIST_VERSION}

    def fetch(self, path):
        """Return a verified registry file. After an error, refetch the key lists and the file."""
        if self._signing_list is None:
            self.fetch_key_lists()
        try:
            self.cache[path] = self._fetch(path, self.cache.get(path))
        except Rejected as error:
            self.retried.append(str(error))
            self.fetch_key_lists()
            self.cache[path] = self._fetch(path, None)
        return self.cache[path]

    def fetch_key_lists(self):
        intermediates = self._fetch_key_list("intermediate", self.roots, ROOT_THRESHOLD)
        self._signing_list = self._fetch_key_list("signing", self._usable(intermediates[3]), 1)

    def _fetch_key_list(self, name, signers, threshold):
        path = f"/keys/{name}"
        response = self.request("GET", path, headers={})
        if response.status != 200:
            raise Rejected(f"{path}: status {response.status}")
        signed = _decode(gzip.decompress(response.body))
        [payload] = signed[1]
        if _count_signers(signers, _entries(signed[2]), f"{name}-keys", payload) < threshold:
            raise Rejected(f"{path}: too few trusted signatures")
        key_list = _decode(payload)
        [version], [expires_at] = key_list[1], key_list[2]
        if version < self._versions[name]:
            raise Rejected(f"{path}: the version was rolled back")
        if self._is_past(expires_at):
            raise Rejected(f"{path}: the list has expired")
        self._versions[name] = version
        return key_list

    def _is_past(self, timestamp):
        return timestamp <= self.now().timestamp()

    def _usable(self, keys):
        return [key[2][0] for key in map(_decode, keys) if key[3] == [ACTIVE]]

    def _fetch(self, path, cached):
        headers = {"if-none-match": cached.etag} if cached else {}
        response = self.request("GET", path, headers=headers)
        if response.status == 200:
            etag, body = response.headers["etag"], response.body
        elif response.status == 304 and cached:
            etag, body = cached.etag, cached.body
        else:
            raise Rejected(f"{path}: status {response.status}")
        signed = _decode(gzip.decompress(body))
        [payload] = signed[1]
        kind = "package" if "/packages/" in path else path.rpartition("/")[2]
        if not _count_signers(
            self._usable(self._signing_list[3]), _entries(signed[3]), kind, payload
        ):
            raise Rejected(f"{path}: no trusted key signed the file")
        header = response.headers.get("x-hex-freshness")
        if problem := self._header_problem(header, payload):
            raise Rejected(f"{path}: the header of the {response.status} {problem}")
        return Verified(response.status, header, etag, body)

    def _header_problem(self, header, payload):
        if header is None:
            return "is missing"
        keys, valid = self._usable(self._signing_list[4]), []
        for entry in header.split(","):
            values = dict(each.strip().split("=", 1) for each in entry.split(";"))
            signature = bytes.fromhex(values["key"]), b64decode(values["sig"], validate=True)
            statement = int(values["expires"]).to_bytes(8) + sha256(payload).digest()
            if _count_signers(keys, [signature], "freshness", statement):
                valid.append(int(values["expires"]))
        if not valid:
            return "has no trusted signature"
        return "has expired" if self._is_past(max(valid)) else None
