"""Copies a key or token many times, as years of use would."""

import secrets

from msgspec.structs import replace

from hexhub.schema import Key, Token


def copy_of(row, **fields):
    unique = secrets.token_hex(16)
    if isinstance(row, Key):
        return replace(row, lookup=unique, name=f"{row.name}-{unique[:8]}", **fields)
    return replace(row, jti=unique, **fields)


def _put_all(tx, rows):
    for row in rows:
        tx.put(row)


async def store_copies(store, row, count, **fields):
    for done in range(0, count, 500):
        copies = [copy_of(row, **fields) for _ in range(min(500, count - done))]
        await store.transact(_put_all, copies)


def stored_key(hub, person):
    with hub.hub.store.view() as view:
        return view.get(Key, hub.hub.secret_hash(person.authorization)[:32])


def stored_rows(hub, table: type[Key | Token], owner):
    with hub.hub.store.view() as view:
        return list(view.find(table, "owner", owner))


def record_sizes(store):
    """Return a list that receives the size of each later transaction."""
    sizes = []
    store.on_proposal = lambda name, size: sizes.append(size)
    return sizes
