package gateway

import (
	"fmt"
	"slices"
	"sync"
)

// maxWarnings limits how often one message is logged, because callers can invent names.
const maxWarnings = 256

// warnings has the attributes with which each message was logged.
type warnings struct {
	mu     sync.Mutex
	logged map[string][]string
}

// warnOnce logs a warning, unless it has been logged since the price book last changed.
func (g *Gateway) warnOnce(message string, attrs ...any) {
	w, key := &g.books.current.Load().warnings, fmt.Sprintln(attrs...)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.logged[message]) == maxWarnings || slices.Contains(w.logged[message], key) {
		return
	}
	if w.logged == nil {
		w.logged = map[string][]string{}
	}
	w.logged[message] = append(w.logged[message], key)
	g.log.Warn(message, attrs...)
}
