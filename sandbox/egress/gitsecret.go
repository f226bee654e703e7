package egress

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/sandbox/egress/gitwire"
)

// gitHeaders are all that git needs. Another header could make a server route the request elsewhere.
var gitHeaders = []string{"Accept", "Accept-Language", "Content-Encoding", "Content-Type", "Git-Protocol", "Pragma", "User-Agent"}

// authenticateGit puts a placeholder into a run's git or LFS request, and returns its secret or nil.
// A git secret replaces the sandbox's own credential. Another secret only fills in for a missing one.
func (p *proxy) authenticateGit(out *http.Request, q question) *lease {
	if !p.session.isRun() || q.repository == "" {
		return nil
	}
	matches := func(l *lease) bool { return !l.issued && l.Matches(q.host, q.port, q.method, q.path) }
	i := slices.IndexFunc(p.secrets, func(l *lease) bool { return l.Git && matches(l) })
	if i >= 0 {
		maps.DeleteFunc(out.Header, func(name string, _ []string) bool { return !slices.Contains(gitHeaders, name) })
	} else if i = slices.IndexFunc(p.secrets, matches); i < 0 || out.Header.Get("Authorization") != "" {
		return nil
	}
	l := p.secrets[i]
	if l.Bearer {
		out.Header.Set("Authorization", "Bearer "+l.placeholder)
	} else {
		out.SetBasicAuth(l.Username, l.placeholder)
	}
	return l
}

// refusedSecret replaces a git host's 401, to which git would only say that it cannot read a user name.
// A push has its own report.
func refusedSecret(q question, used []*lease, status int) *refusal {
	if status != http.StatusUnauthorized || q.push != nil || len(used) == 0 || !used[0].Git {
		return nil
	}
	return failure(http.StatusForbidden, "%s refused the secret %s (HTTP 401); an operator can replace its token, or set its username or scheme",
		q.host, used[0].Name)
}

// removeLFSCredentials rewrites the reply to a batch request that had a secret. GitLab answers with a
// new token, which the scrubber does not know.
func removeLFSCredentials(resp *http.Response, host string) *refusal {
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil
	}
	reply, err := gitwire.WithoutCredentials(resp.Body, host)
	resp.Body.Close()
	if err != nil { // its text can quote the reply
		return failure(http.StatusBadGateway, "the Git LFS reply of %s cannot be checked for credentials", host)
	}
	resp.Body = io.NopCloser(bytes.NewReader(reply))
	resp.ContentLength = int64(len(reply))
	resp.Header.Set("Content-Length", strconv.Itoa(len(reply)))
	return nil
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
