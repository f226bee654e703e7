package server

import (
	"net/http"
	"slices"
	"time"

	"github.com/creto-systems/creto/oversight/calltoken"
)

// newTokenIssuer returns the signer of call tokens and identity tokens.
func newTokenIssuer(s *Server) *calltoken.Issuer {
	return &calltoken.Issuer{
		Origin: func() string {
			// Each node of a development cluster has its own console URL, but receivers expect one issuer.
			if d := s.opt.dev; d != nil && s.cfg.Console.URL == "" {
				if all := d.Servers(); len(all) > 0 {
					return all[0].consoleOrigin()
				}
			}
			return s.consoleOrigin()
		},
		Secrets: func() (seeds [][]byte, err error) {
			keys, err := s.logKeys.Signing()
			for _, key := range slices.Backward(keys) {
				seeds = append(seeds, key.Seed())
			}
			return seeds, err
		},
		Now: func() time.Time { return s.clock.Now() },
	}
}

// mountTokenKeys publishes the keys of each tenant's issuer.
func mountTokenKeys(mux *http.ServeMux, s *Server) {
	mux.Handle(calltoken.KeysRoute, newTokenIssuer(s))
}
