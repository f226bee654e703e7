package connection

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// pingTimeout keeps a slow server from holding up the console's page.
const pingTimeout = 2 * time.Second

// Connected returns when a person connected, or the zero time if they have no usable connection. It
// tries the token as the gateway would, because only the node that saw a refusal remembers it. An
// outage ends no connection.
func (s *Service) Connected(ctx context.Context, a Account) (time.Time, error) {
	since, err := s.connectedSince(ctx, a)
	if err != nil || since.IsZero() {
		return time.Time{}, err
	}
	token, err := s.Token(ctx, a.Tenant, a.Person, a.Server, "")
	if err == nil && a.Server.rejects(ctx, token) {
		_, err = s.Token(ctx, a.Tenant, a.Person, a.Server, token)
	}
	if _, ended := errors.AsType[*NotConnectedError](err); ended {
		return time.Time{}, nil
	}
	return since, nil
}

// connectedSince returns the time of the connection in the ledger, or the zero time.
func (s *Service) connectedSince(ctx context.Context, a Account) (time.Time, error) {
	e, err := s.lock(ctx, a)
	if err != nil {
		return time.Time{}, err
	}
	defer e.unlock()
	if err := s.load(ctx, e, true); err != nil || e.grant == nil {
		return time.Time{}, err
	}
	return time.Unix(0, e.row.Time), nil
}

// rejects reports whether the server answers a token with status 401.
func (s Server) rejects(ctx context.Context, token string) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	resp, err := ping(ctx, s.httpClient(), s.URL, token)
	return err == nil && resp.StatusCode == http.StatusUnauthorized
}
