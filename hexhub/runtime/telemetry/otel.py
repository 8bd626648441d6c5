"""Exports OpenTelemetry spans over OTLP/HTTP. Imported only if a collector is configured.

Requires the `otel` extra. A thread with a bounded queue exports spans, so a collector outage loses
spans but does not affect requests. Cache hits have no span, so a sampled `traceparent` bypasses the
response cache.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from hexhub import __version__
from hexhub.errors import CannotStart
from hexhub.runtime.telemetry import tracing

try:
    from opentelemetry import trace
    from opentelemetry.propagate import extract, inject
    from opentelemetry.sdk.resources import Resource
    from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor
    from opentelemetry.sdk.trace.sampling import ParentBased, TraceIdRatioBased
    from opentelemetry.trace import SpanKind, Status, StatusCode
except ImportError:
    raise CannotStart(
        "HEXHUB_OTEL_ENDPOINT needs the extra otel: reinstall HexHub from its wheel or Git URL "
        "with pip install 'hexhub[otel] @ SOURCE'"
    ) from None

KINDS = {
    tracing.SERVER: SpanKind.SERVER,
    tracing.CLIENT: SpanKind.CLIENT,
    tracing.INTERNAL: SpanKind.INTERNAL,
}


class Spans:
    """Records spans with a private tracer provider, leaving the global one unchanged."""

    def __init__(self, processor: SpanProcessor, *, node: str, share: float = 1.0) -> None:
        """`share` is the sampling ratio for new traces. Others follow their parent's decision."""
        self._provider = TracerProvider(
            sampler=ParentBased(TraceIdRatioBased(share)),
            resource=Resource.create(
                {
                    "service.name": "hexhub",
                    "service.version": __version__,
                    "service.instance.id": node,
                }
            ),
        )
        self._provider.add_span_processor(processor)
        self._tracer = self._provider.get_tracer("hexhub", __version__)

    @contextmanager
    def span(
        self, name: str, kind: str, carried: Mapping[str, str], attributes: Mapping[str, str | int]
    ) -> Iterator[None]:
        """A span for a block; an exception marks it as failed."""
        with self._tracer.start_as_current_span(
            name,
            context=extract(dict(carried)) if carried else None,
            kind=KINDS[kind],
            attributes=dict(attributes),
            # Exception messages may contain sensitive data.
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            try:
                yield
            except Exception as error:
                span.set_status(Status(StatusCode.ERROR, type(error).__name__))
                raise

    def update_span(self, name: str, attributes: Mapping[str, str | int]) -> None:
        """Rename the current span, and add attributes."""
        span = trace.get_current_span()
        span.update_name(name)
        span.set_attributes(dict(attributes))
        if int(attributes.get("http.response.status_code", 0)) >= 500:
            span.set_status(Status(StatusCode.ERROR))

    def context_headers(self) -> dict[str, str]:
        """The current span as `traceparent`."""
        found: dict[str, str] = {}
        inject(found)
        return {key: found[key] for key in (tracing.TRACE_HEADER,) if key in found}

    def trace_id(self) -> str:
        """The current trace id in hex; empty without one."""
        context = trace.get_current_span().get_span_context()
        return trace.format_trace_id(context.trace_id) if context.is_valid else ""

    def close(self) -> None:
        """Export queued spans, waiting a few seconds at most."""
        self._provider.shutdown()


def start(endpoint: str, *, node: str, share: float) -> Callable[[], None]:
    """Start exporting spans to a collector. Returns a function that stops the export."""
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter

    exporter = OTLPSpanExporter(endpoint=f"{endpoint}/v1/traces", timeout=5)
    spans = Spans(BatchSpanProcessor(exporter), node=node, share=share)
    tracing.set_recorder(spans)

    def stop() -> None:
        tracing.set_recorder(None)
        spans.close()

    return stop
