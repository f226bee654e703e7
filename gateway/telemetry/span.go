package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/money"
)

func newProvider(ctx context.Context, endpoint string) (*sdktrace.TracerProvider, error) {
	// The exporter would replace an invalid URL with its default. The error omits the URL, which
	// can contain a password.
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" {
		return nil, errors.New("the OTLP endpoint must be an http or https URL without credentials or a query, such as http://collector:4318")
	}
	if strings.Trim(u.Path, "/") == "" {
		u.Path = "/v1/traces"
	}
	service, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", "creto-inference")),
		resource.WithTelemetrySDK(), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("read OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	secrets, err := headerSecrets()
	if err != nil {
		return nil, err
	}
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(u.String()))
	if err != nil {
		return nil, fmt.Errorf("create OTLP exporter: %w", err)
	}
	return sdktrace.NewTracerProvider(sdktrace.WithBatcher(redactedExporter{exporter, append(secrets, redact.InURL(endpoint)...)}), sdktrace.WithResource(service)), nil
}

// recordSpan follows the GenAI semantic conventions. Their Go constants left the semconv module
// together with the conventions, so the names are written out.
func recordSpan(ctx context.Context, tracer trace.Tracer, c *Call) {
	operation, model := c.API.Operation(), cmp.Or(c.Model, c.Alias)
	parent := propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(c.Header))
	_, span := tracer.Start(parent, strings.TrimSpace(operation+" "+model),
		trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(c.Start))
	defer span.End(trace.WithTimestamp(c.End))
	if !span.IsRecording() {
		return
	}
	var a attributes
	a.text("gen_ai.operation.name", operation)
	a.text("gen_ai.provider.name", cmp.Or(c.Provider, c.API.Vendor().Name))
	a.text("gen_ai.request.model", model)
	a.text("gen_ai.response.id", c.Result.ID)
	a.text("gen_ai.agent.id", c.Agent)
	a.count("http.response.status_code", uint64(c.Status))
	a.text("creto.inference.alias", c.Alias)
	a.text("creto.inference.deployment", c.Deployment)
	a.text("creto.inference.outcome", c.Outcome)
	a.count("creto.inference.call_id", c.ID)
	if c.Cost > 0 {
		a.text("creto.inference.cost", money.Amount(c.Cost).String())
		a.text("creto.inference.currency", c.Currency)
	}
	if c.Stream {
		a = append(a, attribute.Bool("gen_ai.request.stream", true))
		if !c.FirstByte.IsZero() {
			a = append(a, attribute.Float64("gen_ai.response.time_to_first_chunk", c.FirstByte.Sub(c.Start).Seconds()))
		}
	}
	if reasons := c.Result.FinishReasons; len(reasons) > 0 {
		a = append(a, attribute.StringSlice("gen_ai.response.finish_reasons", reasons))
	}
	if call := c.Result.Call; call != nil {
		a.text("gen_ai.response.model", call.Model)
		a.text(c.API.Vendor().TierAttribute, call.ServiceTier)
		a.usage(call)
	}
	if problem := errorType(c); problem != "" {
		a.text("error.type", problem)
		span.SetStatus(codes.Error, c.Result.Problem)
	}
	span.SetAttributes(a...)
}

// errorType returns "" if the call succeeded.
func errorType(c *Call) string {
	switch {
	case c.Outcome == "settled" || c.Outcome == "overrun":
		return ""
	case c.Outcome != "unbilled":
		return c.Outcome
	case c.Status == 0:
		return "connection_failed"
	case c.Status >= 300:
		return strconv.Itoa(c.Status)
	}
	return "" // token counting is free
}

// attributes omits empty and zero values.
type attributes []attribute.KeyValue

func (a *attributes) text(name, value string) {
	if value != "" {
		*a = append(*a, attribute.String(name, value))
	}
}

func (a *attributes) count(name string, n uint64) {
	if n > 0 {
		*a = append(*a, attribute.Int64(name, int64(n)))
	}
}

// usage is the inverse of genai.FromAttributes: the input and output counts include all others.
func (a *attributes) usage(c *genai.Call) {
	t := c.Tokens
	output := t.Output + t.Reasoning + t.AudioOutput + t.ImageOutput + t.VideoOutput
	*a = append(*a,
		attribute.Int64("gen_ai.usage.input_tokens", int64(t.Sum()-output)),
		attribute.Int64("gen_ai.usage.output_tokens", int64(output)))
	a.count("gen_ai.usage.cache_read.input_tokens", t.CacheRead)
	a.count("gen_ai.usage.cache_write.input_tokens", t.CacheWrite+t.CacheWriteHour+t.CacheWrite12Hours)
	a.count("gen_ai.usage.reasoning.output_tokens", t.Reasoning)
	a.count("gen_ai.usage.audio.input_tokens", t.AudioInput+c.CachedAudio)
	a.count("gen_ai.usage.audio.cache_read.input_tokens", c.CachedAudio)
	a.count("gen_ai.usage.audio.output_tokens", t.AudioOutput)
	a.count("gen_ai.usage.image.input_tokens", t.ImageInput+c.CachedImage)
	a.count("gen_ai.usage.image.cache_read.input_tokens", c.CachedImage)
	a.count("gen_ai.usage.image.output_tokens", t.ImageOutput)
	a.count("gen_ai.usage.video.input_tokens", t.VideoInput)
	a.count("gen_ai.usage.video.output_tokens", t.VideoOutput)
	// These have their own prices, but no names in the conventions.
	a.count("gen_ai.usage.cache_write.ttl_1h_tokens", t.CacheWriteHour)
	a.count("gen_ai.usage.cache_write.ttl_12h_tokens", t.CacheWrite12Hours)
	a.count("gen_ai.usage.web_search_requests", c.WebSearches)
}
