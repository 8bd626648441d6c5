"""Loads or generates the root secret, and the keys that it encrypts in the database."""

from __future__ import annotations

import asyncio
import os
import secrets
from pathlib import Path

import structlog
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from cluster import Node, Store, Transaction
from cluster.files import sync_directory
from hexhub import __version__
from hexhub.config import Config
from hexhub.domain.core import encryption, settings
from hexhub.domain.operations import signing_keys
from hexhub.errors import CannotStart, Malformed
from hexhub.formats.crypto import sealed, signing_key
from hexhub.runtime.local import private_files


def root_secret(config: Config) -> bytes:
    """`SECRET_KEY_BASE`, or the secret that was generated for this checkout or directory.

    Several nodes may start at once on a fresh checkout: the first one creates the file.
    """
    if config.secret_key_base is not None:
        return config.secret_key_base.reveal().encode()
    path = config.secret_file
    try:
        return _existing(path)
    except FileNotFoundError:
        path.parent.mkdir(parents=True, exist_ok=True)
        _create_secret_file(path)
        return _existing(path)
    except OSError as error:
        raise CannotStart(f"cannot read the secret at {path}: {error.strerror}") from None


def existing_root_secret(config: Config) -> bytes | None:
    """As `root_secret`, but never generates one."""
    if config.secret_key_base is not None:
        return config.secret_key_base.reveal().encode()
    try:
        return _existing(config.secret_file)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise CannotStart(f"cannot read the secret: {error.strerror}") from None


def save_root_secret(config: Config, root: bytes) -> None:
    """Create the file of the root secret with this content."""
    config.secret_file.parent.mkdir(parents=True, exist_ok=True)
    _create_secret_file(config.secret_file, root.decode())


def cluster_secret(config: Config, root: bytes) -> bytes:
    """The secret of the connections between nodes: COOKIE, or derived from the root secret."""
    if config.cookie is not None:
        return config.cookie.reveal().encode()
    return sealed.derive_key(root, "cluster links")


def require_same_secret_to_join(node: Node, root: bytes) -> None:
    """Refuse a join with the right COOKIE but another root secret, which would add a dead voter.

    The challenge is the stored, encrypted hashing key, because a member's own secret is outdated
    between a rotation and its restart.
    """

    def read_challenge() -> bytes:
        with node.store.view() as view:
            return settings.get(view, settings.HASHING_KEY) or b""

    def check_challenge(challenge: bytes) -> str:
        if encryption.decrypt(root, settings.HASHING_KEY, challenge) is not None:
            return ""
        return (
            "its cluster has another root secret. Set SECRET_KEY_BASE to the cluster's current "
            "one, and start this node with an empty DATA_DIR"
        )

    node.join_challenge, node.check_challenge = read_challenge, check_challenge


def _existing(path: Path) -> bytes:
    secret = path.read_bytes().strip()
    if len(secret) < 32:
        raise CannotStart(f"the secret at {path} is too short: it must have at least 32 bytes")
    return secret


def _create_secret_file(path: Path, secret: str | None = None) -> None:
    new = path.with_name(f"{path.name}.{os.getpid()}")
    private_files.create(new, (secret or secrets.token_hex(32)) + "\n")
    try:
        os.link(new, path)
    except FileExistsError:
        pass
    finally:
        new.unlink()
    sync_directory(path.parent)  # the keys that this secret encrypts are durable


async def open_signing_key(config: Config, store: Store, root: bytes) -> RSAPrivateKey:
    """Load the signing key. On first start, import SIGNING_KEY_FILE or generate a key.

    Raises CannotStart if decryption fails or the file contains a key that this hub never used. The
    file never replaces an existing key, because every client would need the new one.
    """
    imported = await asyncio.to_thread(_read_key_file, config.signing_key_file)
    with store.view() as view:
        wrapped = settings.get(view, settings.SIGNING_KEY)
        retired = imported is not None and signing_keys.is_retired(
            view, signing_key.fingerprint(imported)
        )
    if wrapped is None:
        new = imported
        if new is None:
            new = await asyncio.to_thread(signing_key.generate)
        pem = signing_key.private_key_pem(new)
        wrapped = sealed.wrap(
            root, settings.SIGNING_KEY, pem, secrets.token_bytes(12), store.schema_number
        )
        wrapped = await store.transact(_create_hub, wrapped)
    key = signing_key.load_private_key(_unwrap(root, settings.SIGNING_KEY, wrapped), known=True)
    if retired:
        structlog.get_logger().warning(
            "SIGNING_KEY_FILE contains a retired key and is ignored; unset it and delete the file"
        )
    elif imported is not None and imported.private_numbers() != key.private_numbers():
        raise CannotStart(
            "SIGNING_KEY_FILE does not match this hub's signing key. The file is imported only on "
            "the first start. Unset it to continue with the existing key, "
            f"{signing_key.fingerprint(key)}."
        )
    return key


def _create_hub(tx: Transaction, wrapped_key: bytes) -> bytes:
    """Store the first signing key, and the release, before which no upgrade action can apply."""
    if settings.get(tx, settings.SIGNING_KEY) is None:
        settings.put_once(tx, settings.FIRST_RELEASE, __version__.encode())
    return settings.put_once(tx, settings.SIGNING_KEY, wrapped_key)


def _read_key_file(path: Path | None) -> RSAPrivateKey | None:
    if path is None:
        return None
    try:
        return signing_key.load_private_key(path.read_bytes())
    except OSError as error:
        raise CannotStart(f"SIGNING_KEY_FILE: cannot read {path}: {error.strerror}") from None
    except Malformed as error:
        raise CannotStart(f"SIGNING_KEY_FILE: {path}: {error}") from None


async def open_hashing_key(store: Store, root: bytes) -> bytes:
    """Load the key for hashing API keys, generating it on first start."""
    with store.view() as view:
        wrapped = settings.get(view, settings.HASHING_KEY)
    if wrapped is None:
        wrapped = sealed.wrap(
            root,
            settings.HASHING_KEY,
            secrets.token_bytes(32),
            secrets.token_bytes(12),
            store.schema_number,
        )
        wrapped = await store.transact(settings.put_once, settings.HASHING_KEY, wrapped)
    return _unwrap(root, settings.HASHING_KEY, wrapped)


def _unwrap(root: bytes, name: str, wrapped: bytes) -> bytes:
    try:
        return sealed.unwrap(root, name, wrapped)
    except Malformed:
        raise CannotStart(
            "the secret does not match this data: it cannot decrypt the signing key. Set "
            "SECRET_KEY_BASE to this hub's current root secret, or restore its `secret` file. "
            "After `secret rotate`, that is the new secret, which a rollback of the configuration "
            "can revert. For Helm, see "
            "docs/reference/kubernetes.md#recover-the-root-secret-after-a-rollback."
        ) from None
