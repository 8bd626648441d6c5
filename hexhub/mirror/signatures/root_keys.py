"""hex.pm's root keys, and those that an operator configures instead."""

from __future__ import annotations

from base64 import b64decode
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub.errors import CannotStart, Malformed
from hexhub.formats.crypto import chain_keys
from hexhub.formats.repository.key_chain import Roots
from hexhub.mirror.signatures import verification

SETTING = "HEXHUB_UPSTREAM_ROOT_KEYS_FILE"
HEXPM_KEYS = (
    # SHA256:LItKI0m9M7l66RE0m7OqI6tbfe2WgDSatLLa0/mKiaw
    "MHYwEAYHKoZIzj0CAQYFK4EEACIDYgAEnlCjUIrDO5cr8pFCWnWKpCRZisCheOTnt62BsIIsE5TOoP9j"
    "cwJ1wmGOEaXN28gbhamkBoItm0APbxkRbcdgTxZdtbFkvOAF/vq9dmxjPja7cz64AVjQn0dXuObgIMLi",
    # SHA256:g/SC5k7tzkr+wOevYZrgQ5H+tGz4ffEYrHWFVtkI/og
    "MHYwEAYHKoZIzj0CAQYFK4EEACIDYgAE4dKUMP5hteBmf4XrZi8ELqDiLkO38ww5UOPoig+LvpHBXnDg"
    "VG7fOMWmgP7FFJaV7dOxCYdEGrVRhZYybVpZCfhUzpfIcJPscZ1e9DG67fltCDpSzUU1PPx5+5bI9cf3",
    # SHA256:wQdXHbOsNW3tykbl/cuIrMe5YDuWMN66zQ+Mdk7bBuI
    "MHYwEAYHKoZIzj0CAQYFK4EEACIDYgAE+J4+nS1KQoGW2+Y7/ZaHpqbKPAfHZNp2FXg7GTEzrvGgP7eo"
    "0NM9MEv5yxD2IsAPw9Rtz+URpS2GZcXMg6ETIr01MfZkTX4jCbRfoN0A1dYcYoroPyj4rIi/PV2+2HxW",
)
"""The keys (SubjectPublicKeyInfo) that Hex 2.8 has, after their published fingerprints."""
HEXPM_THRESHOLD = 2
HEXPM_MIN_VERSION = 3
"""The intermediate key list at the time of this release. No older one is accepted."""


@dataclass(frozen=True, slots=True)
class ConfiguredKeys:
    """The public upstream's keys. Without a setting, `key` is hex.pm's, and `roots` is None."""

    key: RSAPublicKey
    roots: Roots | None = None

    def roots_of(self, key: RSAPublicKey) -> Roots | None:
        """Return the roots of the server that an RSA key identifies; None if it has only that key."""
        if self.roots is not None and key == self.key:
            return self.roots
        return of_hexpm() if key == verification.hexpm_key() else None


@cache
def of_hexpm() -> Roots:
    """Return the built-in roots."""
    keys = filter(None, map(chain_keys.load, map(b64decode, HEXPM_KEYS)))
    return Roots({key.id: key for key in keys}, HEXPM_THRESHOLD, HEXPM_MIN_VERSION)


def load(path: Path, threshold: int | None) -> Roots:
    """Read the configured roots. By default, most of them must sign. Raises CannotStart."""
    try:
        keys = {key.id: key for key in chain_keys.load_pem(path.read_bytes())}
    except OSError as error:
        raise CannotStart(f"{SETTING}: cannot read {path}: {error.strerror}") from None
    except Malformed as error:
        raise CannotStart(f"{SETTING}: {path}: {error}") from None
    threshold = threshold or len(keys) // 2 + 1
    if threshold > len(keys):
        raise CannotStart(
            f"HEXHUB_UPSTREAM_ROOT_THRESHOLD is {threshold}, but the number of different keys in "
            f"{path} is {len(keys)}: add the missing keys, or lower the threshold"
        )
    return Roots(keys, threshold)
