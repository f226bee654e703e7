package egress

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/sandbox/egress/gitwire"
)

// An audience is who can read a repository. A higher one includes the lower ones.
type audience int

const (
	members audience = iota
	signedIn
	everybody
)

// noteSource remembers a repository that a run has fetched with a secret, other than its own.
func (s *Session) noteSource(q question, status int) {
	path, isFetch := strings.CutSuffix(q.path, "/"+gitwire.UploadPack)
	if !isFetch || status != http.StatusOK || !s.isRun() || s.isRunRepository(q.endpoint, path) {
		return
	}
	u := &url.URL{Scheme: q.scheme, Host: strings.TrimSuffix(q.endpoint.String(), ":443"), RawPath: path}
	u.Path, _ = url.PathUnescape(path) // the normal form is valid
	s.sources.LoadOrStore(u.Host+gitwire.Normalize(path), &repository{q.endpoint, u})
}

// PrivateSources returns the repositories that a run has fetched with a secret, and that fewer people
// can read than its own. Without an answer, its own counts as public and the others as private.
func (s *Session) PrivateSources(ctx context.Context) (urls []string) {
	var sources []*repository
	for _, r := range s.sources.Range {
		sources = append(sources, r.(*repository))
	}
	own := s.repository.Load()
	if own == nil || len(sources) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // git waits for it
	defer cancel()
	readers := s.audienceOf(ctx, own, everybody)
	for _, r := range sources {
		if readers > members && s.audienceOf(ctx, r, members) < readers {
			urls = append(urls, r.url.String())
		}
	}
	slices.Sort(urls)
	return urls
}

// audienceOf tries a fetch without a credential, and then asks the host's API if the secret is for that.
func (s *Session) audienceOf(ctx context.Context, r *repository, unknown audience) audience {
	refs := r.url.JoinPath(gitwire.InfoRefs)
	refs.RawQuery = "service=" + gitwire.UploadPack
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, refs.String(), nil)
	if err != nil {
		return unknown
	}
	resp, err := s.hostTransport().RoundTrip(req)
	if err != nil {
		return unknown
	}
	resp.Body.Close()
	isRefused := slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}, resp.StatusCode)
	if resp.StatusCode == http.StatusOK && resp.Header.Get("Content-Type") == "application/x-"+gitwire.UploadPack+"-advertisement" {
		return everybody
	} else if !isRefused {
		return unknown
	}
	client, err := s.forgeOf(r)
	if err != nil {
		return members
	}
	switch settings, err := client.Repository(ctx); {
	case err != nil:
		return unknown
	case settings.IsPrivate():
		return members
	}
	return signedIn
}
