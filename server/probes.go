package server

import (
	"fmt"
	"net/http"
)

// healthHandler serves the probes of the metrics listener to callers without a certificate, such
// as a kubelet.
func (s *Server) healthHandler(metrics http.Handler) http.Handler {
	mux := http.NewServeMux()
	// A node without a quorum is alive: restarting it would only delay the next election.
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		s.Alive()
		fmt.Fprintln(w, "ok")
	})
	mux.Handle("GET /readyz", metrics)
	if s.cfg.HealthMetrics {
		mux.Handle("GET /metrics", metrics)
	}
	return mux
}
