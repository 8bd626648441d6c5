"""The types of options that take a size or a duration."""

import click

from hexhub.cli.common.local_node import warn
from hexhub.formats.configuration import digit_groups
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.sizes import describe_size, parse_size


class Size(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.1
    """A number of bytes."""

    name = "size"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        try:
            size: int | None = int(value)  # scripts may pass any integer syntax, such as 1_000
        except ValueError:
            size = parse_size(value)
        if size is None or size < 0:
            self.fail(f"{value!r} is not a size {describe_size()}", param, ctx)
        if problem := digit_groups.find_problem(str(value)):
            warn(problem)
        return size


class Duration(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.1
    """A number of `unit`, which is also the unit of a bare number.

    With `deletes`, a value that is too low deletes releases.
    """

    name = "duration"

    def __init__(self, unit: str, least: int | None = None, *, deletes: bool = False) -> None:
        self._unit, self._least, self._deletes = unit, least, deletes

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        try:
            count: int | None = int(value)
        except ValueError:
            count = parse_duration(value, self._unit, bare=self._unit)
        if count is None or (self._least is not None and count < self._least):
            bound = f"of at least {self._least}{self._unit} " if self._least else ""
            syntax = describe_duration(self._unit, bare=self._unit)
            self.fail(f"{value!r} is not a duration {bound}{syntax}", param, ctx)
        if problem := digit_groups.find_problem(str(value)):
            if self._deletes:
                self.fail(problem, param, ctx)
            warn(problem)
        return count
