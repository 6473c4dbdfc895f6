"""Propagates the application's OpenTelemetry trace to the server (W3C Trace Context)."""

from .imported import if_imported


def headers() -> list[tuple[str, str]]:
    """Returns the trace headers of the current span, if there is one.

    This never imports OpenTelemetry: an application that has a span has already imported it.
    """
    get_current_span = if_imported("opentelemetry.trace", "get_current_span")
    if get_current_span is None:
        return []

    span = get_current_span().get_span_context()
    if not span.is_valid:
        return []

    found = [("traceparent", f"00-{span.trace_id:032x}-{span.span_id:016x}-{int(span.trace_flags):02x}")]
    if span.trace_state:
        found.append(("tracestate", span.trace_state.to_header()))
    return found


def detach() -> None:
    """Detaches from the current span, for background work that outlives it."""
    attach = if_imported("opentelemetry.context", "attach")
    new_context = if_imported("opentelemetry.context", "Context")
    if attach is not None and new_context is not None:
        attach(new_context())
