"""Connections between members: authenticated and encrypted before a byte of content is parsed.

Both ends prove that they hold the cluster's secret, agree on fresh keys (X25519, the secret mixed
in), and then encrypt every frame (ChaCha20-Poly1305 with the frame counter as nonce). Each end
sends its Hello first. The caller defines all later frames.

    dialer    MAGIC | ephemeral key (32) | HMAC(key of the secret, "dial" | all before) (32)
    answerer  ephemeral key (32) | HMAC(key of the secret, "answer" | both ephemeral keys) (32)
    frame     ciphertext length (4) | ciphertext; the length is authenticated data
"""

from __future__ import annotations

import asyncio
import hmac
import socket
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from cluster.configuration import name_of
from cluster.errors import DECODE_ERRORS, LinkRefused
from cluster.transport import host_names

PROTOCOL: Final = 1
"""The newest supported protocol version."""
OLDEST: Final = 1
"""The oldest one. Each connection uses the newest version that both ends know."""

MAGIC: Final = b"HXL1"
KEY_BYTES: Final = 32
TAG_BYTES: Final = 16
FIRST_BYTES: Final = len(MAGIC) + 2 * KEY_BYTES
HELLO_BYTES_MAX: Final = 4096
FRAME_BYTES_MAX: Final = 16 << 20
HANDSHAKE_SECONDS: Final = 5.0
SECRET_BYTES_MIN: Final = 16

Address = tuple[str, int]


def format_address(address: Address) -> str:
    """`host:port`; empty for a node that others cannot reach."""
    host, port = address
    if not port:
        return ""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


class Hello(msgspec.Struct, frozen=True, kw_only=True):
    """A peer's identity and versions. Trusted, because the peer has proved the secret."""

    protocol: int = OLDEST
    """The oldest protocol it supports. The first release accepts only 1 here."""
    speaks: int = OLDEST
    """The newest protocol it supports."""
    words: int = 1
    """The newest version of log entries that it reads. The name is part of the wire format."""
    cluster: str
    """Empty before it is part of a cluster."""
    member: str
    """`incarnation/name`, created with its data."""
    name: str
    version: str
    schema: int
    address: Address
    """Where others can connect to it."""
    service: str = ""
    """The requested service: `raft` or the name of a stream."""
    refused: str = ""
    """The reason for rejecting the connection; empty if it is accepted."""
    removed: bool = False
    """The other end knows that the connecting one is not a member, as of this log index."""
    process: str = ""
    """Random for each start, so it distinguishes copies of a member. Older releases omit it."""
    duplicate: bool = False
    """The connecting end is rejected because another live process has its member ID."""
    ancestors: tuple[str, ...] = ()
    """The clusters from which this one was restored or recovered."""


class DuplicateRefused(LinkRefused):
    """The peer is connected to another process with this node's member ID."""


_hello = msgspec.msgpack.Decoder(Hello)


class FrameCipher:
    """The encryption of one connection, in both directions."""

    __slots__ = ("_in", "_opened", "_out", "_sealed")

    def __init__(self, out: bytes, into: bytes) -> None:
        self._out, self._in = ChaCha20Poly1305(out), ChaCha20Poly1305(into)
        self._sealed = self._opened = 0

    def seal(self, content: bytes) -> bytes:
        """Encrypt a frame and prefix its length."""
        length = (len(content) + TAG_BYTES).to_bytes(4, "big")
        sealed = self._out.encrypt(self._sealed.to_bytes(12, "big"), content, length)
        self._sealed += 1
        return length + sealed

    def open(self, sealed: bytes) -> bytes:
        """Decrypt a frame. Raises LinkRefused if it was modified, replayed or reordered."""
        length = len(sealed).to_bytes(4, "big")
        try:
            content = self._in.decrypt(self._opened.to_bytes(12, "big"), sealed, length)
        except InvalidTag:
            raise LinkRefused("a frame failed authentication") from None
        self._opened += 1
        return content


def derive_key(secret: bytes) -> bytes:
    """Derive the key of connections from the cluster's secret.

    Raises LinkRefused for a short one.
    """
    if len(secret) < SECRET_BYTES_MIN:
        raise LinkRefused(f"the cluster's secret is shorter than {SECRET_BYTES_MIN} bytes")
    return _derive(secret, b"", b"hexhub cluster links", KEY_BYTES)


class InitiatorHandshake:
    """The initiator's side of the handshake."""

    def __init__(self, key: bytes) -> None:
        self._key = key
        self._own = X25519PrivateKey.generate()
        self._public = _public(self._own)
        head = MAGIC + self._public
        self.first = head + _proof(key, b"dial", head)

    def finish(self, answer: bytes) -> FrameCipher:
        """Derive the session keys from the peer's 64-byte response.

        Raises LinkRefused if the peer has a different secret.
        """
        theirs, proof = answer[:KEY_BYTES], answer[KEY_BYTES:]
        if not hmac.compare_digest(proof, _proof(self._key, b"answer", self._public + theirs)):
            raise LinkRefused("the peer has a different cluster secret")
        keys = _keys(self._key, self._own, theirs, self._public + theirs)
        return FrameCipher(keys[:KEY_BYTES], keys[KEY_BYTES:])


def respond_to_handshake(key: bytes, first: bytes) -> tuple[bytes, FrameCipher]:
    """Verify the initiator's first message. Returns the response and the session keys.

    Raises LinkRefused if the peer has a different secret.
    """
    head, proof = first[: -KEY_BYTES or None], first[-KEY_BYTES:]
    theirs = head[len(MAGIC) :]
    if not hmac.compare_digest(proof, _proof(key, b"dial", head)) or head[:4] != MAGIC:
        raise LinkRefused("the peer has a different cluster secret")
    own = X25519PrivateKey.generate()
    public = _public(own)
    keys = _keys(key, own, theirs, theirs + public)
    proved = public + _proof(key, b"answer", theirs + public)
    return proved, FrameCipher(keys[KEY_BYTES:], keys[:KEY_BYTES])


@dataclass(slots=True)
class Link:
    """A connection after the handshake. Nothing is buffered outside the socket."""

    socket: socket.socket
    seal: FrameCipher
    peer: Hello

    @property
    def protocol(self) -> int:
        """The newest protocol version that both ends support."""
        return min(PROTOCOL, self.peer.speaks)

    async def read(self, longest: int = FRAME_BYTES_MAX) -> bytes | None:
        """Read the next frame; None after a clean close. Raises LinkRefused, ConnectionError."""
        head = await _receive(self.socket, 4, end=True)
        if head is None:
            return None
        length = int.from_bytes(head, "big")
        if not TAG_BYTES <= length <= longest + TAG_BYTES:
            raise LinkRefused(f"invalid frame length: {length} bytes")
        sealed = await _receive(self.socket, length)
        assert sealed is not None
        return self.seal.open(sealed)

    async def write(self, content: bytes) -> None:
        """Send a frame; waits while the other end does not read."""
        await asyncio.get_running_loop().sock_sendall(self.socket, self.seal.seal(content))

    def close(self) -> None:
        self.socket.close()


async def dial(address: Address, key: bytes, hello: Hello) -> Link:
    """Connect and exchange Hellos.

    Raises LinkRefused if either end rejects the other, OSError if the peer is unreachable.
    """
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(HANDSHAKE_SECONDS):
        connection = await _connect(await host_names.resolve(*address))
        try:
            handshake = InitiatorHandshake(key)
            await loop.sock_sendall(connection, handshake.first)
            received = await _receive(connection, 2 * KEY_BYTES)
            assert received is not None
            link = Link(connection, handshake.finish(received), hello)
            await link.write(msgspec.msgpack.encode(hello))
            link.peer = await _read_hello(link)
            if link.peer.duplicate:
                raise DuplicateRefused(link.peer.refused)
            if link.peer.refused:
                raise LinkRefused(link.peer.refused, removed=link.peer.removed)
            return link
        except ConnectionError:
            connection.close()
            raise LinkRefused(
                f"{address[0]}:{address[1]} closed the connection; it may have a different cluster secret"
            ) from None
        except BaseException:
            connection.close()
            raise


async def accept_link(connection: socket.socket, key: bytes) -> Link:
    """Authenticate an incoming connection and read its Hello. Respond with `send_hello`."""
    try:
        async with asyncio.timeout(HANDSHAKE_SECONDS):
            first = await _receive(connection, FIRST_BYTES)
            assert first is not None
            back, seal = respond_to_handshake(key, first)
            await asyncio.get_running_loop().sock_sendall(connection, back)
            link = Link(connection, seal, _UNKNOWN_PEER)
            link.peer = await _read_hello(link)
            return link
    except BaseException:
        connection.close()
        raise


async def send_hello(link: Link, hello: Hello) -> None:
    """Send this node's Hello, which accepts or rejects the peer."""
    async with asyncio.timeout(HANDSHAKE_SECONDS):
        await link.write(msgspec.msgpack.encode(hello))


_UNKNOWN_PEER = Hello(cluster="", member="", name="", version="", schema=0, address=("", 0))


async def _read_hello(link: Link) -> Hello:
    frame = await link.read(HELLO_BYTES_MAX)
    try:
        hello = _hello.decode(frame or b"")
    except DECODE_ERRORS:
        raise LinkRefused("the peer sent an unsupported handshake") from None
    if hello.protocol > PROTOCOL or hello.speaks < OLDEST:
        raise LinkRefused(
            f"{hello.name} speaks protocol {hello.protocol} (version {hello.version}), this node "
            f"{PROTOCOL}: run the same version on both"
        )
    # Members address each other by the name in the ID. Older releases let NODE_NAME differ from it.
    return msgspec.structs.replace(hello, name=name_of(hello.member) or hello.name)


async def _connect(found: host_names.Addresses) -> socket.socket:
    error: OSError = OSError("the host name did not resolve")
    for family, kind, proto, _, where in found:
        connection = socket.socket(family, kind, proto)
        try:
            connection.setblocking(False)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await asyncio.get_running_loop().sock_connect(connection, where)
            return connection
        except OSError as failed:
            error = failed
            connection.close()
        except BaseException:
            connection.close()
            raise
    raise error


async def _receive(connection: socket.socket, count: int, *, end: bool = False) -> bytes | None:
    """Read exactly `count` bytes. With `end`, return None on EOF before the first byte."""
    loop = asyncio.get_running_loop()
    buffer = bytearray(count)
    view, got = memoryview(buffer), 0
    while got < count:
        more = await loop.sock_recv_into(connection, view[got:])
        if not more:
            if end and not got:
                return None
            raise ConnectionResetError("the connection ended inside a frame")
        got += more
    return bytes(buffer)


def close_socket(connection: socket.socket) -> None:
    """Shut down and close a socket, which wakes blocked readers."""
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
    connection.close()


def _public(key: X25519PrivateKey) -> bytes:
    return key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)


def _proof(key: bytes, role: bytes, content: bytes) -> bytes:
    return hmac.digest(key, role + content, "sha256")


def _keys(key: bytes, own: X25519PrivateKey, theirs: bytes, transcript: bytes) -> bytes:
    try:
        shared = own.exchange(X25519PublicKey.from_public_bytes(theirs))
    except ValueError:
        raise LinkRefused("the peer sent an invalid public key") from None
    return _derive(shared, key, b"hexhub link" + transcript, 2 * KEY_BYTES)


def _derive(material: bytes, salt: bytes, info: bytes, length: int) -> bytes:
    return HKDF(hashes.SHA256(), length, salt or None, info).derive(material)
