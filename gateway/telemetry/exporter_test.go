package telemetry

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestExportErrorHasNoHeader(t *testing.T) {
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "unknown team "+r.Header.Get("X-Team"), http.StatusUnauthorized)
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-team=hc%2F0123456789")
	provider, err := newProvider(t.Context(), collector.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer provider.Shutdown(t.Context())
	_, span := provider.Tracer("").Start(t.Context(), "call")
	span.End()
	if err := provider.ForceFlush(t.Context()); err == nil || !strings.Contains(err.Error(), "unknown team [redacted]") {
		t.Errorf("got %v, want the collector's error without the key", err)
	}

	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-team: 0123456789")
	if _, err := newProvider(t.Context(), collector.URL); err == nil || strings.Contains(err.Error(), "0123") {
		t.Errorf("got %v, want an error that does not quote the variable", err)
	}
}
