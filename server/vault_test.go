package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/vault"
	"github.com/creto-systems/creto/test/lane"
)

func TestEndingVaultTokenIsReported(t *testing.T) {
	lane.Integration(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"data": {"creation_time": %d, "ttl": 3600, "renewable": false}}`, time.Now().Add(-24*time.Hour).Unix())
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("s.token"), 0o600); err != nil {
		t.Fatal(err)
	}
	var keks []keyring.KEK
	for version := range 2 {
		k, err := vault.New(vault.Config{Address: server.URL, Key: "creto", Version: version + 1, TokenFile: file})
		if err != nil {
			t.Fatal(err)
		}
		keks = append(keks, k)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- renewVaultTokens(ctx, keks, slog.New(slog.DiscardHandler)) }()
	eventually(t, "both lookups", func() bool { return len(vaultTokens(keks[:1]))+len(vaultTokens(keks[1:])) == 2 })
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
	tokens := vaultTokens(keks)
	if len(tokens) != 1 || !tokens[0].GetEnding() || tokens[0].GetFile() != file {
		t.Fatalf("got %v, want one ending token", tokens)
	}
	metrics := prometheus.NewRegistry()
	metrics.MustRegister(vaultMetrics(keks)...)
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []float64{time.Duration(tokens[0].GetEndNs()).Seconds(), 1} {
		if got := families[i].GetMetric()[0].GetGauge().GetValue(); got != want {
			t.Errorf("%s: got %v, want %v", families[i].GetName(), got, want)
		}
	}
}
