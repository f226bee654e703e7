package server

import (
	"net/http"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestCPUProfile(t *testing.T) {
	lane.Integration(t)
	s := startDev(t, DevConfig{Nodes: 1}).Servers()[0]
	for _, tc := range []struct {
		listen, query string
		want          int
	}{
		{"127.0.0.1:7403", "duration=1ms", http.StatusOK},
		{"[::1]:7403", "duration=1ms", http.StatusOK},
		{"127.0.0.1:7403", "", http.StatusBadRequest},
		{"127.0.0.1:7403", "duration=-1s", http.StatusBadRequest},
		{"127.0.0.1:7403", "duration=3m", http.StatusBadRequest},
		{":7403", "duration=1ms", http.StatusNotFound},
		{"0.0.0.0:7403", "duration=1ms", http.StatusNotFound},
	} {
		other := &Server{cfg: s.cfg, identity: s.identity, log: s.log, metrics: s.metrics}
		other.cfg.Listen.Metrics = tc.listen
		if code := serveOnce(other, "/debug/cpu?"+tc.query); code != tc.want {
			t.Errorf("listener %q, query %q: got %d, want %d", tc.listen, tc.query, code, tc.want)
		}
	}
}
