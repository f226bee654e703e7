package mcpgateway

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
)

func TestSessionLimits(t *testing.T) {
	const busy, ended = 0, -1
	type existing struct {
		token byte
		idle  time.Duration
	}
	for name, c := range map[string]struct {
		sessions []existing // the new session is of token 1
		want     string
	}{
		"below both limits":       {[]existing{{1, time.Hour}, {2, time.Hour}}, "ends []"},
		"token's limit":           {[]existing{{1, time.Second}, {1, time.Minute}, {2, time.Hour}}, "ends [1]"},
		"token's limit, all busy": {[]existing{{1, busy}, {1, busy}, {2, time.Hour}}, "max_sessions_per_token"},
		"abandoned by another":    {[]existing{{1, time.Second}, {2, time.Hour}, {3, 2 * time.Hour}}, "ends [2]"},
		"only its own is idle":    {[]existing{{1, time.Second}, {2, 2 * time.Second}, {3, busy}}, "ends [0]"},
		"others are in use":       {[]existing{{2, time.Second}, {2, busy}, {3, busy}}, "raise max_sessions"},
		"one is ending":           {[]existing{{2, ended}, {2, busy}, {3, busy}}, "ends []"},
		"too many are ending":     {[]existing{{1, ended}, {1, ended}, {1, ended}}, "raise max_sessions"},
	} {
		g := New(t.Context(), "", Options{})
		g.config.Store(&Config{MaxSessions: 3, MaxSessionsPerToken: 2})
		g.count = len(c.sessions)
		newSession := func(id string, token byte) *session {
			s := &session{sessionKey: sessionKey{id: id}}
			s.callers.latest.Store(&caller{id: nhi.Digest{token}})
			return s
		}
		ends := []int{}
		for i, e := range c.sessions {
			s := newSession(fmt.Sprint(i), e.token)
			s.lastUsed = time.Now().Add(-e.idle)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			s.ending, s.end = ctx, func() { ends = append(ends, i) }
			switch e.idle {
			case busy:
				s.requests = 1
			case ended:
				cancel()
			}
			g.sessions[s.sessionKey] = s
		}
		_, err := g.add(newSession("new", 1))
		if got := fmt.Sprint("ends ", ends, err); !strings.Contains(got, c.want) || (err == nil) != strings.HasPrefix(c.want, "ends") {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
