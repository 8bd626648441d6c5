"""An upstream with a chain of keys and a freshness header, like hex.pm since December 2026.

These parts are known from hex_core 0.22.0 and hex.pm's documentation: the paths of the two key
lists, three P-384 root keys with a threshold of two, a minimum list version of 3, and the existence
of a signed freshness header.

The rest is ASSUMED from drafts of `registry-signing-keys.md` in hexpm/specifications, and the release
differs from those drafts: all field numbers, the algorithm and status numbers, the signed prefixes,
the header's name, content and lifetime, and the zeroed RSA signature after the cutoff. No draft has
P-384, so its algorithm number and SHA-384 are guesses. The hub must not depend on any of this.
"""

import asyncio
import gzip
import ssl
import threading
from base64 import b64encode
from collections import defaultdict
from contextlib import AsyncExitStack, contextmanager
from datetime import timedelta
from enum import Enum, auto
from hashlib import sha256
from ipaddress import ip_address
from tempfile import NamedTemporaryFile

from aiohttp.web import Response
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256, SHA384
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from hexhub.clock import utc_now
from hexhub.formats.repository import envelope
from tests.support.hex_upstream import HexUpstream, listening
from tests.support.source_registry import KEY, PEM

HEADER = "x-hex-freshness"
KEY_LISTS = ("/keys/intermediate", "/keys/signing")
KINDS = {"names": "names", "versions": "versions", "packages": "package", "policies": "policy"}
ACTIVE, REVOKED = 1, 3
ROOT_THRESHOLD = 2


class Phase(Enum):
    RSA_ONLY = auto()
    """No key lists and no header."""
    BOTH = auto()
    """The RSA signature and the chain."""
    ROTATED = auto()
    """As BOTH, with a new signing key. The previous key is revoked."""
    OUTAGE = auto()
    """Every request returns 503."""
    NO_RSA = auto()
    """Only the chain is valid."""


def field(number, value):
    """Encode an integer or bytes as a protobuf field."""
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _new_key(curve=ec.SECP256R1):
    return ec.generate_private_key(curve())


def _public_der(key):
    return key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)


def _listed(key, status=ACTIVE):
    return field(1, 2 if key.key_size == 384 else 1) + field(2, _public_der(key)) + field(3, status)


def _signature(key, kind, payload):
    algorithm = ec.ECDSA(SHA384() if key.key_size == 384 else SHA256())
    signature = key.sign(f"hex-registry-{kind}\n".encode() + payload, algorithm)
    return field(1, sha256(_public_der(key)).digest()) + field(2, signature)


def _payload(body):
    return envelope.read_unverified(body, size_max=1 << 26)


def _kind(path):
    return KINDS.get(path.split("/")[1])


class Organization(HexUpstream):
    """A repository below `/repos/NAME`, with the keys, clock and phase of its server.

    Its `files`, `stale` and `statuses` omit the prefix. Requests are recorded by the server.
    """

    def __init__(self, name, server, secret):
        super().__init__(name, vendor=False)
        self.server, self.secret, self.prefix = server, secret, f"/repos/{name}"
        self.url = server.url + self.prefix

    def now(self):
        return self.server.now()

    def sign(self, path, payload):
        self.files[path] = self.server.seal(path, payload)


class ChainedUpstream(HexUpstream):
    def __init__(self, name="hexpm", *, phase=Phase.BOTH, lifetime=timedelta(hours=1)):
        super().__init__(name, vendor=False)
        self.lifetime = lifetime
        """How long a freshness header is valid. None omits the header."""
        self.issued = defaultdict(list)
        """The freshness headers of each request path, in order. No two are equal."""
        self.extra_headers = {}
        """Added to every 200 and 304 of a registry file."""
        self.authority_pem = None
        self.organizations = []
        self.root_keys = [_new_key(ec.SECP384R1) for _ in range(3)]
        self.roots = [_public_der(each) for each in self.root_keys]
        """The public keys that a client pins."""
        self._intermediate, self._freshness = _new_key(), _new_key()
        self._signing, self._revoked = _new_key(), []
        self._has_rsa, self._has_chain = True, False
        self.files["/public_key"] = PEM
        self.enter(phase)

    def settings(self, folder):
        """The names are in lowercase. `environment` returns them for a real node."""
        settings = super().settings(folder)
        if self.authority_pem:
            (folder / "upstream-ca.pem").write_bytes(self.authority_pem)
            settings["hexhub_upstream_ca_file"] = str(folder / "upstream-ca.pem")
        return settings

    def environment(self, folder):
        settings = self.settings(folder) | {"hexhub_readme_pictures": "false"}
        return {name.upper(): value for name, value in settings.items()}

    def add_organization(self, name, secret=None):
        """`secret` is the Authorization header that the organization requires."""
        self.organizations.append(Organization(name, self, secret))
        return self.organizations[-1]

    def enter(self, phase):
        """Change the phase. If that changes the signatures, every registry file is signed again."""
        if phase is not Phase.OUTAGE:
            before = self._has_rsa, self._has_chain, self._signing
            self._has_rsa, self._has_chain = phase is not Phase.NO_RSA, phase is not Phase.RSA_ONLY
            if phase is Phase.ROTATED:
                self._revoked.append(self._signing)
                self._signing = _new_key()
            if before != (self._has_rsa, self._has_chain, self._signing):
                self.build_key_lists()
                self._sign_all()
        self.phase = phase

    def build_key_lists(self, root_signers=None):
        if not self._has_chain:
            for path in KEY_LISTS:
                self.files.pop(path, None)
            return
        keys = field(3, _listed(self._intermediate))
        keys += b"".join(field(4, _listed(each)) for each in self.root_keys)
        self._build_key_list("intermediate", keys, root_signers or self.root_keys[:ROOT_THRESHOLD])
        keys = b"".join(field(3, _listed(each, REVOKED)) for each in self._revoked)
        keys += field(3, _listed(self._signing)) + field(4, _listed(self._freshness))
        self._build_key_list("signing", keys, [self._intermediate])

    def _build_key_list(self, name, keys, signers):
        expires_at = int((self.now() + timedelta(days=30)).timestamp())
        payload = field(1, 3 + len(self._revoked)) + field(2, expires_at) + keys
        signatures = [field(2, _signature(each, f"{name}-keys", payload)) for each in signers]
        self.files[f"/keys/{name}"] = gzip.compress(field(1, payload) + b"".join(signatures))

    def _sign_all(self):
        for repository in (self, *self.organizations):
            for path in list(filter(_kind, repository.files)):
                repository.sign(path, _payload(repository.files[path]))

    def sign(self, path, payload):
        self.files[path] = self.seal(path, payload)

    def seal(self, path, payload):
        signed = field(1, payload)
        signed += field(2, envelope.sign(payload, KEY) if self._has_rsa else bytes(256))
        if self._has_chain:
            signed += field(3, _signature(self._signing, _kind(path), payload))
        return gzip.compress(signed, mtime=0)

    def freshness_header(self, body):
        expires_at = int((self.now() + self.lifetime).timestamp())
        digest = sha256(_payload(body)).digest()
        signature = _signature(self._freshness, "freshness", expires_at.to_bytes(8) + digest)
        return b64encode(field(1, expires_at) + field(2, digest) + field(3, signature)).decode()

    def file_response(self, request, path):
        if self.phase is Phase.OUTAGE:
            return Response(status=503)
        repository = self
        for each in self.organizations:
            if path.startswith(each.prefix + "/"):
                if each.secret not in (None, request.headers.get("Authorization")):
                    return Response(status=401)
                repository, path = each, path.removeprefix(each.prefix)
        response = HexUpstream.file_response(repository, request, path)
        if response.status in (200, 304) and _kind(path):
            response.headers.update(self.extra_headers)
            if self._has_chain and self.lifetime is not None:
                response.headers[HEADER] = self.freshness_header(repository.content(path))
                self.issued[request.path].append(response.headers[HEADER])
        return response


def create_tls_context():
    """Return a new CA's certificate, and a server context for 127.0.0.1 and localhost."""
    authority, key = _new_key(), _new_key()

    def issue(name, subject_key, *critical):
        issuer, subject = (x509.Name.from_rfc4514_string(f"CN={cn}") for cn in ("test CA", name))
        public, day = subject_key.public_key(), timedelta(days=1)
        builder = x509.CertificateBuilder(
            issuer, subject, public, x509.random_serial_number(), utc_now() - day, utc_now() + day
        )
        # Python 3.13 requires the key identifiers and the CA's key usage.
        for extension in (
            *critical,
            x509.SubjectKeyIdentifier.from_public_key(public),
            x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.public_key()),
        ):
            builder = builder.add_extension(extension, critical=extension in critical)
        return builder.sign(authority, SHA256()).public_bytes(Encoding.PEM)

    hosts = [x509.IPAddress(ip_address("127.0.0.1")), x509.DNSName("localhost")]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with NamedTemporaryFile(buffering=0) as file:
        file.write(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        file.write(issue("upstream", key, x509.SubjectAlternativeName(hosts)))
        context.load_cert_chain(file.name)
    signs_certificates = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
    pem = issue("test CA", authority, x509.BasicConstraints(True, None), signs_certificates)
    return pem, context


def serving(name="hexpm", *, tls=True, **options):
    """Return an asynchronous context manager that serves a ChainedUpstream."""
    upstream, context = ChainedUpstream(name, **options), None
    if tls:
        upstream.authority_pem, context = create_tls_context()
    return listening(upstream, context)


@contextmanager
def serving_on_thread(name="hexpm", **options):
    """As `serving`, for tests without an event loop."""
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        stack, loop = AsyncExitStack(), runner.get_loop()
        upstream = runner.run(stack.enter_async_context(serving(name, **options)))
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        try:
            yield upstream
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            runner.run(stack.aclose())
