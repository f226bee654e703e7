package telemetry

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/net/http/httpguts"

	"github.com/creto-systems/creto/internal/redact"
)

// redactedExporter removes secrets from an exporter's errors, which quote the collector and are logged.
// The exporter keeps its own HTTP client, because it ignores its TLS variables with any other.
type redactedExporter struct {
	sdktrace.SpanExporter
	secrets redact.Secrets
}

func (e redactedExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	return e.secrets.Error(e.SpanExporter.ExportSpans(ctx, spans))
}

// headerSecrets returns the values of the headers that the exporter reads from the environment. It
// refuses a malformed header, which the exporter would log and skip.
func headerSecrets() (secrets redact.Secrets, _ error) {
	for _, variable := range []string{"OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS"} {
		for header := range strings.SplitSeq(os.Getenv(variable), ",") {
			if strings.TrimSpace(header) == "" {
				continue
			}
			name, escaped, found := strings.Cut(header, "=")
			value, err := url.PathUnescape(escaped)
			if !found || err != nil || !httpguts.ValidHeaderFieldName(strings.TrimSpace(name)) {
				return nil, fmt.Errorf("%s must have the form NAME=VALUE,NAME=VALUE, with percent-encoded values", variable)
			}
			secrets = append(secrets, redact.InCredential(strings.TrimSpace(value))...)
		}
	}
	return secrets, nil
}
