package hook

import (
	"cmp"
	"crypto/subtle"
	"net/http"
	"path/filepath"
)

// KeyHeader is the request header with a LocalServer's key.
const KeyHeader = "Creto-Hook-Key"

// LocalServer answers the HTTP hook of the same user's Claude Code as the command hook would.
type LocalServer struct {
	Hook *Hook // not changed once a request can arrive
	Key  string
	// SessionDir has a file with each session's value of AttendedVariable. The default is 0.
	SessionDir string
}

// ServeHTTP handles one event. The client must be set to block a call on any status but 200.
func (s *LocalServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get(KeyHeader)), []byte(s.Key)) != 1 {
		http.Error(w, "missing or invalid "+KeyHeader, http.StatusUnauthorized)
		return
	}
	e, err := readEvent(r.Body, maxEvent, Claude)
	if err != nil {
		http.Error(w, failure(err).Error(), http.StatusBadRequest)
		return
	}
	h := *s.Hook
	h.Attended = cmp.Or(string(readPart(filepath.Join(s.SessionDir, filepath.Base(e.Session)), 1, false)), "0")
	h.respond(w, r, e)
}
