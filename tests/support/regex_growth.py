"""Detects superlinear regular expressions by counting backtracking steps, without a clock.

Inputs are derived from the pattern: a prefix that reaches a repetition, a repeated unit, and a
suffix that makes the match fail. A finding comes with its input. No finding is not a proof.
"""

import re
from contextlib import suppress
from functools import cache
from re import _compiler, _parser

ALPHABET = "a0 \n" + "".join(map(chr, range(256)))
SUFFIXES = ("", "\n\0@\n\n")
REPEATS = ("MAX_REPEAT", "MIN_REPEAT", "POSSESSIVE_REPEAT")
CHARACTERS = ("LITERAL", "NOT_LITERAL", "IN", "ANY")
BOUNDED_MAX = 500
"""A repetition with at most this limit costs a constant factor, and is modeled with a low one."""
STEPS_MAX = 200_000


class _TooManySteps(Exception):
    pass


def superlinear_input(pattern, method):
    """An input on which the pattern's method takes superlinear time, or None."""
    source = pattern.pattern
    text = source if isinstance(source, str) else source.decode("latin-1")
    parsed = _parser.parse(text, pattern.flags)
    tree = _convert(parsed, parsed.state.flags)
    classes = list(dict.fromkeys(["\n", *_classes(tree)]))
    # One character for each combination of the pattern's character classes.
    distinct = {tuple(c in each for each in classes): c for c in reversed(ALPHABET)}
    for prefix, unit in dict.fromkeys(_candidates(tree, "", sorted(distinct.values()))):
        for suffix in SUFFIXES:
            with suppress(_TooManySteps):
                # The larger size rules out a cost that merely varies with the length's remainder.
                if not all(_accelerates(tree, method, prefix, unit, suffix, n) for n in (6, 24)):
                    continue
            return f"{prefix!r} + {unit!r} * n + {suffix!r}"
    return None


def _accelerates(tree, method, prefix, unit, suffix, n):
    """Whether the second difference of the step counts is as large as a quadratic cost makes it."""
    a, b, c = (_steps(tree, prefix + unit * n * times + suffix, method) for times in (1, 2, 3))
    return (c - b) - (b - a) > n * n / 2


@cache
def _primitive(operator, argument, flags):
    """A character class or an anchor, compiled by `re` itself, and the characters it matches."""
    state = _parser.State()
    state.flags = flags
    compiled = _compiler.compile(_parser.SubPattern(state, [(operator, argument)]))
    return compiled, "".join(compiled.findall(ALPHABET))


def _convert(parsed, flags):
    """The parse tree as a list of (kind, argument, alternatives)."""
    nodes = []
    for operator, argument in parsed:
        kind = str(operator)
        if kind in CHARACTERS:
            hashable = tuple(argument) if kind == "IN" else argument
            nodes.append(("CLASS", _primitive(operator, hashable, flags)[1], []))
        elif kind == "AT":
            nodes.append((kind, _primitive(operator, argument, flags)[0], []))
        elif kind == "SUBPATTERN":
            nodes += _convert(argument[3], (flags | argument[1]) & ~argument[2])
        elif kind == "BRANCH":
            nodes.append((kind, None, [_convert(each, flags) for each in argument[1]]))
        elif kind in REPEATS:
            low, high, body = argument
            limits = (min(low, 2), min(high, 2) if high <= BOUNDED_MAX else None)
            nodes.append((kind, limits, [_convert(body, flags)]))
        elif kind == "ATOMIC_GROUP":
            nodes.append(("POSSESSIVE_REPEAT", (1, 1), [_convert(argument, flags)]))
        elif kind in ("ASSERT", "ASSERT_NOT"):
            behind = argument[1].getwidth()[0] if argument[0] < 0 else 0
            nodes.append((kind, behind, [_convert(argument[1], flags)]))
        else:
            raise re.error(f"{kind} is not modeled")
    return nodes


def _classes(nodes):
    for kind, argument, alternatives in nodes:
        if kind == "CLASS":
            yield argument
        for each in alternatives:
            yield from _classes(each)


def _example(nodes):
    text = ""
    for kind, argument, alternatives in nodes:
        if kind == "CLASS":
            text += argument[:1]
        elif not kind.startswith("ASSERT") and alternatives:
            text += _example(alternatives[0]) * (argument[0] if kind in REPEATS else 1)
    return text


def _candidates(nodes, prefix, characters):
    """A prefix and a unit for each way to exercise an unbounded repetition."""
    for index, (kind, argument, alternatives) in enumerate(nodes):
        for body in alternatives:
            if kind in REPEATS and argument[1] is None:
                accepted, unit = "".join(_classes(body)), _example(body)
                yield from ((prefix, c) for c in characters if c in accepted)
                yield from ((prefix, unit), ("", prefix), ("", prefix + unit))
                yield "", f" {prefix}{unit}"
                yield prefix, unit + _example(nodes[index + 1 :])
            yield from _candidates(body, prefix, characters)
        prefix += _example([nodes[index]])


def _steps(tree, text, method):
    """The steps of a backtracking matcher. Any method but the anchored two scans the whole text."""
    steps = 0

    def ends(nodes, at, first=0):
        nonlocal steps
        for index in range(first, len(nodes)):
            steps += 1
            if steps > STEPS_MAX:
                raise _TooManySteps
            kind, argument, alternatives = nodes[index]
            if kind == "CLASS":
                if at >= len(text) or text[at] not in argument:
                    return
                at += 1
            elif kind == "AT":
                if not argument.match(text, at):
                    return
            elif kind.startswith("ASSERT"):
                found = at >= argument and next(ends(alternatives[0], at - argument), -1) >= 0
                if found != (kind == "ASSERT"):
                    return
            else:
                for body in alternatives:
                    for end in repeat(body, at, kind, *argument) if argument else ends(body, at):
                        yield from ends(nodes, end, index + 1)
                        if kind == "POSSESSIVE_REPEAT":
                            return
                return
        yield at

    def repeat(body, at, kind, low, high):
        lazy, stack = kind == "MIN_REPEAT", []
        while at is not None or stack:
            if at is None:
                at, _ = stack.pop()
                if not lazy and len(stack) >= low:
                    yield at
            elif len(stack) <= low or at > stack[-1][0]:  # an empty iteration ends the loop
                if lazy and len(stack) >= low:
                    yield at
                stack.append((at, iter(()) if len(stack) == high else ends(body, at)))
            at = next(stack[-1][1], None) if stack else None

    if method == "fullmatch":
        any(end == len(text) for end in ends(tree, 0))
    elif method == "match":
        next(ends(tree, 0), None)
    else:
        start = 0
        while start < len(text):
            start = max(start + 1, next(ends(tree, start), 0))
    return steps
