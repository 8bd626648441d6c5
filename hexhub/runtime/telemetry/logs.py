"""Configures logging: JSON lines or console format, to standard error or a file."""

from __future__ import annotations

import asyncio
import logging
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar

import structlog
from structlog.tracebacks import ExceptionDictTransformer
from structlog.typing import EventDict

from hexhub.errors import CannotStart
from hexhub.runtime.telemetry import tracing
from hexhub.runtime.telemetry.line_buffer import WAIT_S, LineBuffer, StandardError
from hexhub.runtime.telemetry.log_file import LogFile

LEVELS = {"debug": 10, "info": 20, "warning": 30, "error": 40}


def configure(
    format: str, level: str, file: LogFile | None = None
) -> structlog.typing.FilteringBoundLogger:
    """Configure logging for the process and return a logger."""
    pretty = is_pretty(format, file)
    # `logging.shutdown` flushes this buffer at exit.
    DynamicLevelLogger.lines = None if pretty else LineBuffer(file or StandardError(), _later)
    out: Any = DynamicLevelLogger.lines or file or sys.stderr
    shared: list[structlog.typing.Processor] = [
        structlog.contextvars.merge_contextvars,
        add_request,
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", key="ts"),
    ]
    set_level(level)
    structlog.configure(
        processors=[filter_by_level, *shared, *_rendering(pretty)],
        wrapper_class=DynamicLevelLogger,
        logger_factory=structlog.WriteLoggerFactory(file=out),
        cache_logger_on_first_use=True,
    )
    _configure_libraries(shared, pretty, out)
    logger: structlog.typing.FilteringBoundLogger = structlog.get_logger()
    return logger


def open_file(path: Path | str | None, size_max: int) -> LogFile | None:
    """Open the log file; None means standard error. Raises CannotStart."""
    if path is None:
        return None
    try:
        return LogFile(Path(path), size_max)
    except OSError as error:
        raise CannotStart(f"HEXHUB_LOG_FILE: {path} cannot be written: {error.strerror}") from None


def is_pretty(format: str, file: LogFile | Path | None) -> bool:
    """Whether to use the console format: as set by LOG_FORMAT, or automatically on a terminal."""
    return format == "pretty" or (format == "auto" and file is None and sys.stderr.isatty())


def _later(flush: Callable[[], None]) -> None:
    asyncio.get_running_loop().call_later(WAIT_S, flush)


class _Level:
    least = LEVELS["info"]


class DynamicLevelLogger(structlog.make_filtering_bound_logger(LEVELS["debug"])):  # type: ignore[misc]
    """A logger whose level may change while the process runs."""

    lines: ClassVar[LineBuffer | None] = None
    """Buffer for request log lines; None in console format."""

    def is_enabled_for(self, level: int) -> bool:
        """Whether this level is logged."""
        return level >= _Level.least


def set_level(level: str) -> None:
    """Set the minimum log level."""
    _Level.least = LEVELS[level]


def filter_by_level(logger: Any, method: str, event: EventDict) -> EventDict:
    """Processor that drops events below the current level."""
    if LEVELS.get(method, LEVELS["error"]) < _Level.least:
        raise structlog.DropEvent
    return event


def add_request(logger: Any, method: str, event: EventDict) -> EventDict:
    """Processor that adds the current request ID and trace ID."""
    if request_id := tracing.request_id():
        event.setdefault("request_id", request_id)
    if trace_id := tracing.trace_id():
        event.setdefault("trace_id", trace_id)
    return event


def short_request(logger: Any, method: str, event: EventDict) -> EventDict:
    """Processor that shortens a request event to `GET /packages/jason 200 3 ms mara`."""
    if event.get("event") != "request" or "duration_ms" not in event:
        return event
    words = [event["method"], event["path"], event["status"], f"{event['duration_ms']:.0f} ms"]
    key = f"(key {event['key']})" if "key" in event else ""
    line = " ".join(str(word) for word in (*words, event.get("actor") or "", key))
    # The path is untrusted: escape terminal control characters.
    line = "".join(each if each.isprintable() else repr(each)[1:-1] for each in line.rstrip())
    return {"event": line, "level": event["level"], "ts": str(event["ts"])[11:19]}


def _configure_libraries(shared: list[structlog.typing.Processor], pretty: bool, out: Any) -> None:
    """Format standard library log records like the application's."""
    handler = logging.StreamHandler(out)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[*shared, structlog.stdlib.add_logger_name],
            processors=[
                structlog.stdlib.ProcessorFormatter.remove_processors_meta,
                *_rendering(pretty),
            ],
        )
    )
    logging.basicConfig(level=logging.WARNING, handlers=[handler], force=True)


def _rendering(pretty: bool) -> list[structlog.typing.Processor]:
    # Omit local variables from tracebacks, since they include keys and passwords.
    if pretty:
        plain = structlog.dev.plain_traceback
        return [short_request, structlog.dev.ConsoleRenderer(exception_formatter=plain)]
    tracebacks = structlog.processors.ExceptionRenderer(ExceptionDictTransformer(show_locals=False))
    return [tracebacks, structlog.processors.JSONRenderer()]
