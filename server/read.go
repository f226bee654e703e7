package server

import (
	"fmt"
	"net/http"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/tiles"
	"github.com/creto-systems/creto/nhi"
)

// checkpoints gives the read listener what is published.
type checkpoints struct{ s *Server }

func (c checkpoints) Spine() ([]byte, uint64, error) {
	h, note := c.s.checkpoint()
	if note == nil {
		return nil, 0, fmt.Errorf("checkpoint: %w", ledger.ErrNotFound)
	}
	return note, h.Size, nil
}

func (c checkpoints) Tenant(tenant nhi.ID, size uint64, root nhi.Digest) ([]byte, error) {
	return c.s.publisher.SignTenant(tenant, size, root)
}

// readHandler serves tiles, checkpoints and the trust file.
func (s *Server) readHandler() (http.Handler, error) {
	t := s.gateTiles(tiles.New(tiles.Config{Log: s.ledger, Checkpoints: checkpoints{s}, Now: s.now, Logger: s.log}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.URL.EscapedPath() == "/spine/witnessed" {
			newest(w, typeText, s.witnessed().Note)
			return
		}
		if r.Method == http.MethodGet && r.URL.EscapedPath() == "/spine/audit" {
			newest(w, "application/octet-stream", s.audit.Statement())
			return
		}
		if r.Method == http.MethodGet && r.URL.EscapedPath() == "/spine/restore" {
			proof, _ := restoreProof(s.ledger, s.logKeyHandovers) // nil after an error
			newest(w, "application/octet-stream", proof)
			return
		}
		if r.Method != http.MethodGet || r.URL.EscapedPath() != "/trust.txt" {
			t.ServeHTTP(w, r)
			return
		}
		trust, err := s.Trust()
		if err != nil {
			http.Error(w, "not found", http.StatusNotFound)
			return
		}
		newest(w, typeText, trust.Format())
	}), nil
}

const typeText = "text/plain; charset=utf-8"

// newest answers with what anybody may have, as long as it is the newest; nil: there is none yet.
func newest(w http.ResponseWriter, typ string, body []byte) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	if body == nil {
		w.Header().Set("Cache-Control", "no-store")
		http.Error(w, "not found", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", typ)
	w.Header().Set("Cache-Control", "no-cache")
	_, _ = w.Write(body) // the client is gone if this fails
}
