package vault

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestVaultErrorCarriesNoToken(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"errors": ["bad token %s"]}`, r.Header.Get("X-Vault-Token"))
	}))
	defer server.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Vault-Token", "hvs.0a1b2c3d4e5f6g7h")
	k, err := New(Config{Address: server.URL, Key: "creto", Version: 1, TokenFile: "unread"})
	if err != nil {
		t.Fatal(err)
	}
	err = k.send(req, nil)
	if want := "bad token [redacted]"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
