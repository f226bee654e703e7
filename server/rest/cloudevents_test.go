package rest

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func binaryHeader(contentType, subject string) http.Header {
	return http.Header{
		"Content-Type": {contentType}, "Ce-Specversion": {"1.0"}, "Ce-Id": {"1"}, "Ce-Source": {"/shop"}, "Ce-Type": {"calls"}, "Ce-Subject": {subject},
	}
}

func TestBinaryModeEqualsStructuredMode(t *testing.T) {
	const structured = `{"specversion": "1.0", "id": "1", "source": "/shop", "type": "calls", "subject": "Café 5%", "data": {"value": 1.50}}`
	want, err := ingest.ParseCloudEvent([]byte(structured))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, contentType, subject, body string }{
		{"percent-encoded", "application/json; charset=utf-8", "Caf%C3%A9%205%25", `{"value": 1.50}`},
		{"not encoded", "", "Café 5%", `{"value": 1.50}`},
		{"quoted", "application/vnd.shop+json", `"Café 5%"`, `{"value": 1.50}`},
		{"the content type takes precedence", cloudEvent, "other", structured},
		{"a whole event as plain JSON", plainJSON, "other", structured},
		{"a batch as plain JSON", plainJSON, "other", "[" + structured + "]"},
	} {
		raws, err := events(binaryHeader(tt.contentType, tt.subject), []byte(tt.body))
		if err != nil || len(raws) != 1 {
			t.Fatalf("%s: got %s, %v, want one event", tt.name, raws, err)
		}
		if got, err := ingest.ParseCloudEvent(raws[0]); err != nil || got.Key() != want.Key() || got.Intent != want.Intent {
			t.Errorf("%s: got %s, %v, want %s", tt.name, raws[0], err, structured)
		}
	}
	if _, err := events(binaryHeader("text/plain", "a"), []byte("3")); err == nil {
		t.Error("text data: got an event, want an error")
	}
	if _, err := events(binaryHeader(plainJSON, "a"), nil); err != nil {
		t.Errorf("no data: got %v, want an event", err)
	}
}

func TestCompressedBodiesAreBounded(t *testing.T) {
	compress := func(text string) []byte {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		if _, err := w.Write([]byte(text)); err != nil || w.Close() != nil {
			t.Fatal("cannot compress")
		}
		return b.Bytes()
	}
	small := compress(`{"a": 1}`)
	h := &handler{bodies: membudget.New(maxBodies)}
	for _, tt := range []struct {
		name, encoding string
		body           []byte
		status, size   int
	}{
		{"small", "GZIP", small, http.StatusOK, 8},
		{"at the limit", "gzip", compress(strings.Repeat(" ", MaxBody)), http.StatusOK, MaxBody},
		{"over the limit", "gzip", compress(strings.Repeat(" ", MaxBody+1)), http.StatusRequestEntityTooLarge, 0},
		{"truncated", "gzip", small[:len(small)-1], http.StatusBadRequest, 0},
		{"not compressed", "gzip", []byte(`{"a": 1, "b": 2}`), http.StatusBadRequest, 0},
		{"another encoding", "br", small, http.StatusUnsupportedMediaType, 0},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(tt.body))
		r.Header.Set("Content-Encoding", tt.encoding)
		status := http.StatusOK
		body, end, err := h.read(httptest.NewRecorder(), r)
		if err != nil {
			status = problemOf(err).Status
		} else {
			end()
		}
		if status != tt.status || len(body) != tt.size {
			t.Errorf("%s: got %d with %d bytes (%v), want %d with %d", tt.name, status, len(body), err, tt.status, tt.size)
		}
	}
	if h.bodies.Used() != 0 {
		t.Error("reserved memory was not released")
	}
}

// FuzzEvents checks that an accepted event has an ID, an intent and quantities in either mode.
func FuzzEvents(f *testing.F) {
	f.Add(cloudEvent, "", `{"specversion": "1.0", "id": "1", "source": "s", "type": "tokens", "time": "2026-01-02T03:04:05Z", "data": {"value": 12, "model": "m"}}`)
	f.Add(plainJSON, "", `[{"specversion": "1.0", "id": "1", "source": "s", "type": "tokens"}]`)
	f.Add(plainJSON, `"a%20b"`, `{"value": "12"}`)
	f.Add(cloudEventBatch, "", `[`)
	h := &handler{Config: Config{Resolver: Plain{}}}
	c := caller{token: &registry.Token{Account: nhi.ID{1}}, codes: Plain{}}
	f.Fuzz(func(t *testing.T, contentType, subject, body string) {
		header := http.Header{"Content-Type": {contentType}}
		if subject != "" {
			header = binaryHeader(contentType, subject)
		}
		raws, err := events(header, []byte(body))
		if err != nil {
			return
		}
		for _, raw := range raws {
			u, _, err := h.fromCloudEvent(t.Context(), c, raw)
			if err == nil && (len(u.GetId()) != 64 || len(u.GetIntent()) != 32 || len(u.GetQuantities()) == 0 || u.GetTimeNs() < 0) {
				t.Errorf("%s: got %v", raw, u)
			}
		}
	})
}
