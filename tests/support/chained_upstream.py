"""A mock of hex.pm with its periods, its organizations and the phases of its signatures.

It follows `registry-signing-keys.md` in hexpm/specifications. `scripts/signing_chain.py` has its keys.
"""

import asyncio
import ssl
import threading
from collections import defaultdict
from contextlib import AsyncExitStack, contextmanager
from datetime import timedelta
from enum import Enum, auto
from ipaddress import ip_address
from tempfile import NamedTemporaryFile

from aiohttp.web import Response
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from hexhub.clock import utc_now
from scripts.signing_chain import HEADER, ROOTS, SigningChain, purpose_of, root_settings
from tests.support.hex_upstream import HexUpstream, listening, payload_of
from tests.support.source_registry import PEM

KEY_LISTS = ("/keys/intermediate", "/keys/signing")


class Phase(Enum):
    RSA_ONLY = auto()
    """No key lists and no header."""
    BOTH = auto()
    """The RSA signature and the chain."""
    NO_RSA = auto()
    """Only the chain, as after the cutoff."""
    OUTAGE = auto()
    """Every request returns 503."""


def _new_key():
    return ec.generate_private_key(ec.SECP256R1())


class Organization(HexUpstream):
    """A repository below `/repos/NAME`, with the keys, clock and phase of its server.

    Its `files`, `stale` and `statuses` omit the prefix. Requests are recorded by the server.
    """

    def __init__(self, name, server, secret):
        super().__init__(name, vendor=False)
        self.server, self.secret, self.prefix = server, secret, f"/repos/{name}"
        self.url = server.url + self.prefix
        self.now, self.seal = server.now, server.seal
        self.freshness_headers = server.freshness_headers


class ChainedUpstream(HexUpstream):
    def __init__(self, name="hexpm", *, phase=Phase.NO_RSA):
        super().__init__(name, vendor=False)
        self.keys = SigningChain(lambda: self.now().timestamp())
        """Unlike `chain`, it is set in every phase."""
        self.sends_header = True
        self.issued = defaultdict(list)
        """The freshness headers of each request path, in order. No two are equal."""
        self.extra_headers = {}
        """Added to every 200 and 304 of a registry file. They replace its own."""
        self.authority_pem = None
        self.organizations = []
        self.roots = [each.der for each in ROOTS]
        """The public keys that a client pins."""
        self.files["/public_key"] = PEM
        self.enter(phase)

    def settings(self, folder):
        """The names are in lowercase. `environment` returns them for a real node."""
        settings = super().settings(folder)
        settings |= {name.lower(): value for name, value in root_settings(folder).items()}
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
        """Change the phase. Unless it is an outage, every registry file is signed again."""
        self.phase = phase
        if phase is not Phase.OUTAGE:
            self.has_rsa = phase is not Phase.NO_RSA
            self.chain = None if phase is Phase.RSA_ONLY else self.keys
            self._sign_all()

    def replace_key(self, tier, steps=(1, 2, 3)):
        """Replace the `intermediate`, `signing` or `freshness` key, or perform some of the steps."""
        for step in steps:
            self.keys.replace_key(getattr(self.keys, tier), step)
            if tier == "signing" and step > 1:
                self._sign_all()

    def _sign_all(self):
        for repository in (self, *self.organizations):
            for path in list(filter(purpose_of, repository.files)):
                repository.sign(path, payload_of(repository.files[path]))

    def freshness_headers(self, path, body):
        headers = super().freshness_headers(path, body) if self.sends_header else {}
        return headers | self.extra_headers if purpose_of(path) else {}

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
        if HEADER in response.headers:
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
