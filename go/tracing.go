package rowbell

// All that the package does with OpenTelemetry's API (docs/operations/following.md).

import (
	"context"
	"fmt"
	"reflect"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// isTracing reports whether the application has set a provider. Otherwise its fetches must not pay for traces.
// The API tells that only by the type of its placeholder.
func isTracing() bool {
	return reflect.TypeOf(otel.GetTracerProvider()).String() != "*global.tracerProvider"
}

// traceparentOf returns the traceparent of the span in ctx, or "", whatever propagators the application has chosen.
func traceparentOf(ctx context.Context) string {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier["traceparent"]
}

// startSpan starts the span of a job, by the semantic conventions for messaging.
func startSpan(ctx context.Context, subscription string, t *task) (context.Context, trace.Span) {
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{}) // the span around Run is not the job's parent
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": t.traceparent})
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(
			attribute.String("messaging.system", "rowbell"),
			attribute.String("messaging.operation.name", "process"),
			attribute.String("messaging.operation.type", "process"),
			attribute.String("messaging.destination.name", subscription),
			attribute.String("messaging.message.id", t.job.ID.String()),
			attribute.String("rowbell.event.type", t.job.Type),
			attribute.Int("rowbell.attempt", t.job.Attempt),
		),
	}
	if writer := trace.LinkFromContext(ctx); writer.SpanContext.IsValid() {
		options = append(options, trace.WithLinks(writer))
	}
	return otel.Tracer("rowbell").Start(ctx, "process "+subscription, options...)
}

// endSpan leaves out the error's message, because that may quote row values.
func endSpan(span trace.Span, err error) {
	if err != nil {
		span.SetAttributes(attribute.String("error.type", fmt.Sprintf("%T", err)))
		span.SetStatus(codes.Error, "")
	}
	span.End()
}
