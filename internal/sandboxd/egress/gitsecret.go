package egress

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/sandboxd/egress/gitwire"
)

// gitHeaders are all that git needs. Another header could make a server route the request elsewhere.
var gitHeaders = []string{"Accept", "Accept-Language", "Content-Encoding", "Content-Type", "Git-Protocol", "Pragma", "User-Agent"}

// authenticateGit puts a placeholder into a run's git request, and returns its secret or nil. A git
// secret replaces the sandbox's own credential. Another secret only fills in for a missing one.
func (p *proxy) authenticateGit(out *http.Request, q question) *lease {
	if _, service := gitwire.Classify(out, q.path); !p.session.isRun() || service == "" || gitwire.InAPI(q.host, q.path) {
		return nil
	}
	matches := func(l *lease) bool { return !l.issued && l.Matches(q.host, q.port, q.method, q.path) }
	i := slices.IndexFunc(p.secrets, func(l *lease) bool { return l.Git && matches(l) })
	if i >= 0 {
		maps.DeleteFunc(out.Header, func(name string, _ []string) bool { return !slices.Contains(gitHeaders, name) })
	} else if i = slices.IndexFunc(p.secrets, matches); i < 0 || out.Header.Get("Authorization") != "" {
		return nil
	}
	out.SetBasicAuth(p.secrets[i].Username, p.secrets[i].placeholder)
	return p.secrets[i]
}

// hasForeignCredential reports whether a request authenticates with anything but a placeholder.
func (p *proxy) hasForeignCredential(h http.Header) bool {
	return slices.ContainsFunc(h["Authorization"], func(value string) bool {
		_, credential, _ := strings.Cut(value, " ")
		if _, text, ok := basicCredentials(value); ok {
			user, password, _ := strings.Cut(text, ":")
			credential = cmp.Or(password, user)
		}
		return !slices.ContainsFunc(p.secrets, func(l *lease) bool { return l.placeholder == credential })
	})
}
