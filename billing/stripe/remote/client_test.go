package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestStripeErrorCarriesNoKey(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error": {"type": "invalid_request_error", "message": "bad header %s"}}`, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	c := NewClient(server.URL, func() (string, error) { return "rk_test_0a1b2c3d4e5f6g7h", nil })
	err := c.call(t.Context(), http.MethodGet, "/v1/customers", nil, "", new(any))
	if want := "bad header Bearer [redacted]"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
