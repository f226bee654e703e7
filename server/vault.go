package server

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/vault"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// renewVaultTokens renews the tokens of the keys that are in Vault until ctx ends.
func renewVaultTokens(ctx context.Context, keks []keyring.KEK, log *slog.Logger) error {
	var g errgroup.Group
	for _, kek := range keks {
		if k, ok := kek.(*vault.KEK); ok {
			g.Go(func() error { return k.RenewToken(ctx, log) })
		}
	}
	return g.Wait()
}

// vaultTokens returns one status per token file.
func vaultTokens(keks []keyring.KEK) (tokens []*cretov1.VaultTokenStatus) {
	ns := func(t time.Time) int64 {
		if t.IsZero() {
			return 0
		}
		return t.UnixNano()
	}
	for _, kek := range keks {
		k, ok := kek.(*vault.KEK)
		if !ok {
			continue
		}
		s, ok := k.TokenStatus()
		if ok && !slices.ContainsFunc(tokens, func(t *cretov1.VaultTokenStatus) bool { return t.GetFile() == s.File }) {
			tokens = append(tokens, &cretov1.VaultTokenStatus{
				File: s.File, ExpiresNs: ns(s.Expires), EndNs: ns(s.End), Ending: s.Ending(time.Now()), Error: s.Error,
			})
		}
	}
	return tokens
}

func vaultMetrics(keks []keyring.KEK) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_vault_token_expires_seconds", Help: "When the node's first Vault token expires unless it is renewed. 0 if that is unknown or never.",
		}, func() float64 {
			var first int64
			for _, t := range vaultTokens(keks) {
				if ns := t.GetExpiresNs(); ns != 0 && (first == 0 || ns < first) {
					first = ns
				}
			}
			return time.Duration(first).Seconds()
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_vault_token_problems", Help: "Vault tokens whose last renewal failed or that are near their maximum TTL.",
		}, func() (n float64) {
			for _, t := range vaultTokens(keks) {
				if t.GetEnding() || t.GetError() != "" {
					n++
				}
			}
			return n
		}),
	}
}
