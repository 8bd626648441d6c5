"""Fuzzes a parser under a memory limit: `python -m tests.hexhub.formats.fuzzing TARGET`.

Each seed determines one input. It must give plain data or `Malformed`.
"""

import argparse
import faulthandler
import gzip
import hashlib
import itertools
import json
import resource
import struct
import time
from collections import Counter
from dataclasses import astuple
from random import Random

from hexhub.errors import Malformed
from hexhub.formats.packages import docs_archive, tar_stream, tarball
from hexhub.formats.repository import registry_chunks
from hexhub.formats.terms import erlang_external, erlang_text

MEMORY_MAX = 512 << 20
HANG_S = 120
WORDS = (
    *(b"name", b"version", b"requirements", b"files", b"links", b"extra", b"build_tools", b"app"),
    *(b"__struct__", b"nil", b"true", b"", "é🌳".encode()),
)
EXTREMES = (b"\0", b"\x80", b"\xff" * 4, b"\x7f\xff\xff\xff", b"\xff" * 9 + b"\1", b"7" * 11)
PATHS = (b"index.html", b"lib", b"lib/", b"lib/a.ex", b"LIB/b", b"a", b"b", b".", b"../a", b"/a")


def mutate(rng, data, probability=0.6):
    data = bytearray(data)
    while data and rng.random() < probability:
        start = rng.randrange(len(data))
        stop = start + rng.choice((1, 2, 4, 5, 16))
        match rng.randrange(6):
            case 0:
                data[start] ^= 1 << rng.randrange(8)
            case 1:
                data[start:stop] = rng.randbytes(rng.randrange(5))
            case 2:
                extreme = rng.choice(EXTREMES)
                data[start : start + len(extreme)] = extreme
            case 3:  # A repeated opening nests deeply.
                data[start:stop] *= rng.choice((2, 2, 70, 5000))
            case 4:
                source = rng.randrange(len(data))
                data[start:start] = data[source : source + rng.randrange(40)]
            case 5:
                del data[start:]
    return bytes(data)


def external_term(rng, depth=0):
    def sized(tag, width, body):
        return bytes([tag]) + len(body).to_bytes(width) + body

    def text():
        tag, width = rng.choice(((109, 4), (100, 2), (115, 1), (118, 2), (119, 1)))
        return sized(tag, width, rng.choice(WORDS))

    count = rng.randrange(4)
    if depth < 5 and rng.random() < 0.5:
        tag, width, end = rng.choice(((108, 4, b"j"), (104, 1, b""), (105, 4, b""), (116, 4, b"")))
        items = (text() * (tag == 116) + external_term(rng, depth + 1) for _ in range(count))
        return bytes([tag]) + count.to_bytes(width) + b"".join(items) + end
    number = rng.choice((1.5, 1e308, float("inf"), float("nan"), rng.random()))
    return rng.choice(
        (
            *[text()] * 8,
            b"a" + rng.randbytes(1),
            b"b" + rng.randbytes(4),
            b"F" + struct.pack(">d", number),
            b"c" + (b"%.20e" % number).ljust(31, b"\0"),
            b"n" + bytes([count, 1]) + rng.randbytes(count),
            b"o" + (count * 100).to_bytes(4) + b"\0" + rng.randbytes(count * 100),
            sized(107, 2, rng.randbytes(count)),
            b"q" + text() + text() + b"a\1",  # an exported function
            sized(rng.randrange(70, 122), 4, rng.randbytes(8)),
        )
    )


def text_term(rng, depth=0):
    word = b'<<"%b"/utf8>>' % rng.choice(WORDS)
    if depth < 4 and rng.random() < 0.5:
        items = [text_term(rng, depth + 1) for _ in range(rng.randrange(4))]
        keys = (rng.choice((word, text_term(rng, depth + 2))) for _ in items)
        outer, pair = rng.choice(
            ((b"[%b]", b""), (b"{%b}", b""), (b"[%b]", b"{%b,%b}"), (b"#{%b}", b"%b => %b"))
        )
        pairs = (pair % each for each in zip(keys, items, strict=True))
        return outer % b",".join(pairs if pair else items)
    number = b"%d" % rng.choice((0, -1, 255, 0xD800, 0x110000, 10**31, rng.randrange(1 << 16)))
    escape = rng.choice((b"n", b"x41", b"x{D800}", b"x{110000}", b"777", b"^A", b'"', b"0"))
    string = b'"a\\%b"' % escape
    kind = rng.choice((b"", b"/utf8", b"/utf16-little", b"/utf32", b"/float", b"/binary", b":8"))
    binary = b"<<%b%b>>" % (rng.choice((number, string)), kind)
    return rng.choice((*[word] * 8, number, string, binary, b"true", b"undefined", b"'nil'"))


def config(rng):
    keys = rng.sample(WORDS, rng.randrange(1, 4))
    return b"".join(b'{<<"%b"/utf8>>,%b}.\n' % (key, text_term(rng)) for key in keys)


def tar_entry(rng, name, data=b"", flag=b"0", target=b""):
    """The checksum follows the mutations, so that the parser reads the fields."""
    fields = (
        *((name, 100), (b"0000644", 8), (b"", 16), (b"%011o" % len(data), 12), (b"", 20)),
        *((flag, 1), (target, 100), (b"ustar\x0000", 255)),
    )
    parts = (mutate(rng, value, 0.02)[:size].ljust(size, b"\0") for value, size in fields)
    header = bytearray(b"".join(parts))
    header[148:156] = b"%06o\0 " % (sum(header) + 8 * 32)
    return bytes(header) + data + bytes(-len(data) % 512)


def tar(rng):
    entries = []
    for name in rng.sample(PATHS, rng.randrange(1, 5)):
        flag, other = bytes([rng.choice(b"000000000022255xxLK1Sg")]), rng.choice(PATHS)
        record = b" %b=%b\n" % (rng.choice((b"path", b"linkpath", b"size", b"mtime")), other)
        data = {b"x": b"%02d%b" % (len(record) + 2, record), b"2": b"", b"5": b""}.get(flag, other)
        entries.append(tar_entry(rng, name, mutate(rng, data, 0.2), flag, other))
    return mutate(rng, b"".join(entries) + bytes(1024), 0.1)


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def delimited(number, body):
    return varint(number << 3 | 2) + varint(len(body)) + body


def protobuf_fields(rng, depth=0):
    fields = []
    for _ in range(rng.randrange(3) if depth < 3 else 0):
        number, inner = rng.choice((1, 2, 3, 15, 16, 1 << 28)), protobuf_fields(rng, depth + 1)
        values = {
            0: varint(rng.getrandbits(rng.choice((3, 32, 64)))),
            1: rng.randbytes(8),
            2: varint(len(inner)) + inner,
            3: inner + varint(number << 3 | 4),
            5: rng.randbytes(4),
        }
        kind = rng.choice(list(values))
        fields.append(varint(number << 3 | kind) + values[kind])
    return b"".join(fields)


def fuzz_erlang_external(rng):
    return erlang_external.decode(b"\x83" + mutate(rng, external_term(rng)))


def fuzz_erlang_text(rng):
    return erlang_text.parse_config(mutate(rng, config(rng), 0.4), unique=rng.random() < 0.5)


def fuzz_tar(rng):
    data, reader = tar(rng), rng.choice(("stream", "docs", "package"))
    if reader == "stream":
        size = rng.choice((7, 511, 512, 1 << 20))
        pieces = (data[start : start + size] for start in range(0, len(data), size))
        return [(astuple(header), b"".join(body)) for header, body in tar_stream.read_tar(pieces)]
    contents = mutate(rng, gzip.compress(data, 1, mtime=0), 0.1)
    if reader == "docs":
        return astuple(docs_archive.check(contents))
    files = {b"VERSION": b"3", b"metadata.config": config(rng), b"contents.tar.gz": contents}
    files[b"CHECKSUM"] = hashlib.sha256(b"".join(files.values())).hexdigest().encode()
    outer = b"".join(tar_entry(rng, *each) for each in files.items()) + bytes(1024)
    return astuple(tarball.read(mutate(rng, outer, 0.1)))


def fuzz_protobuf_list(rng):
    fields = [
        delimited(1, protobuf_fields(rng, 2) + delimited(1, name) + protobuf_fields(rng, 1))
        for name in rng.sample(WORDS, rng.randrange(4))
    ]
    fields += [protobuf_fields(rng), delimited(2, b"hexpm")]
    rng.shuffle(fields)
    return registry_chunks.split(mutate(rng, b"".join(fields)))


TARGETS = {
    "erlang_external": fuzz_erlang_external,
    "erlang_text": fuzz_erlang_text,
    "tar": fuzz_tar,
    "protobuf_list": fuzz_protobuf_list,
}


def require_plain(value):
    if type(value) in (list, tuple, dict):
        for each in value.items() if type(value) is dict else value:
            require_plain(each)
    else:
        assert value is None or type(value) in (bool, int, float, str, bytes), type(value)


def try_seed(target, seed):
    try:
        require_plain(target(Random(seed)))
    except Malformed:
        return "refused"
    except Exception as error:
        error.add_note(f"Repeat this input with --seed {seed} --inputs 1")
        raise
    return "accepted"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("target", choices=TARGETS)
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--inputs", type=int)
    parser.add_argument("--seconds", type=float, default=300)
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_MAX, MEMORY_MAX))
    faulthandler.dump_traceback_later(options.seconds + HANG_S, exit=True)
    outcomes, deadline = Counter(), time.monotonic() + options.seconds
    for seed in itertools.islice(itertools.count(options.seed), options.inputs):
        outcomes[try_seed(TARGETS[options.target], seed)] += 1
        if time.monotonic() > deadline:
            break
    print(json.dumps(outcomes))


if __name__ == "__main__":
    main()
