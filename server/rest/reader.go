package rest

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// reader is an authenticated caller of a Lago or OpenMeter read route.
type reader struct {
	ctx    context.Context // carries the token
	tenant nhi.ID
	agent  bool // the key is only an agent or service token
}

// readerOf authenticates a read. These products' clients have one API key and no tenant setting,
// and a read token does not name its tenant. The key is therefore TENANT:READ-TOKEN, or
// SERVICE-TOKEN:READ-TOKEN for a client that also records usage.
func (h *handler) readerOf(r *http.Request) (*reader, error) {
	first, token, paired := strings.Cut(bearer(r), ":")
	tenant, _, isToken := registry.ParseToken(first)
	if !isToken {
		var err error
		if tenant, err = nhi.ParseID(first); err != nil {
			return nil, errUnauthorized
		}
	} else if !paired {
		token = first
	}
	if err := h.authenticate(r.Context(), tenant, token); err != nil {
		return nil, err
	}
	return &reader{metadata.AppendToOutgoingContext(r.Context(), "authorization", "Bearer "+token), tenant, !paired}, nil
}

// A readFunc returns the JSON body of a read route.
type readFunc func(by *reader, r *http.Request, q query) (any, error)

var errNeedsReadToken = status.Error(codes.PermissionDenied, "this route needs a read token: use the API key SERVICE-TOKEN:READ-TOKEN or TENANT:READ-TOKEN")

// serveRead authenticates a read, checks that it has only the allowed parameters and calls read.
func (h *handler) serveRead(r *http.Request, read readFunc, allowed []string) (any, error) {
	by, err := h.readerOf(r)
	if err != nil {
		return nil, err
	}
	if by.agent {
		return nil, errNeedsReadToken
	}
	q, err := parseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	if err := q.allow(allowed...); err != nil {
		return nil, err
	}
	var cancel context.CancelFunc
	by.ctx, cancel = context.WithTimeout(by.ctx, queryTime)
	defer cancel()
	return read(by, r, q)
}

func (h *handler) openMeterRead(read readFunc, allowed ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if body, err := h.serveRead(r, read, allowed); err != nil {
			refusalOf(err).write(w)
		} else {
			respond(w, http.StatusOK, plainJSON, body)
		}
	}
}

func (h *handler) lagoRead(read readFunc, allowed ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if body, err := h.serveRead(r, read, allowed); err != nil {
			lagoRefusal(err).write(w)
		} else {
			respond(w, http.StatusOK, plainJSON, body)
		}
	}
}

func isNotFound(err error) bool { return status.Code(err) == codes.NotFound }

// query is a request's query parameters.
type query url.Values

func parseQuery(raw string) (query, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, fmt.Errorf("invalid query string: %w", err)
	}
	return query(values), nil
}

// allow rejects unknown parameters, because ignoring a filter would return a wrong result. A name
// that ends in "..." can be repeated.
func (q query) allow(names ...string) error {
	for _, name := range slices.Sorted(maps.Keys(q)) {
		switch {
		case slices.Contains(names, name+"..."):
		case !slices.Contains(names, name) || strings.HasSuffix(name, "..."):
			return fmt.Errorf("parameter %.64q is not supported", name)
		case len(q[name]) > 1:
			return fmt.Errorf("parameter %q is repeated", name)
		}
	}
	return nil
}

func (q query) get(name string) string { return url.Values(q).Get(name) }

// time returns nil for a missing parameter.
func (q query) time(name string) (*time.Time, error) {
	text := q.get(name)
	if text == "" {
		return nil, nil
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return nil, fmt.Errorf("%s %.64q is not an RFC 3339 timestamp", name, text)
	}
	return &t, nil
}

// count returns a parameter between 1 and limit.
func (q query) count(name string, fallback, limit int) (int, error) {
	text := q.get(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > limit {
		return 0, fmt.Errorf("%s %.64q is not an integer between 1 and %d", name, text, limit)
	}
	return n, nil
}
