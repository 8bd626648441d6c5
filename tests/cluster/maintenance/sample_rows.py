"""Writes and verifies the rows of damage tests."""

from tests.cluster.tables import Note

ROW = b"row-0100-text"


def fill(tx, count=200, size=100):
    for at in range(count):
        tx.put(Note(shelf="s", title=f"{at:04}", text=f"row-{at:04}-text".ljust(size)))


def assert_intact(node):
    with node.store.view() as view:
        texts = [note.text.strip() for note in view.scan(Note, "s")]
    assert texts == [f"row-{at:04}-text" for at in range(200)]
