package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/oauth2"
)

// signInTimeout is how long a person has to sign in.
const signInTimeout = 15 * time.Minute

const tryAgain = "run `creto login` again, or ask your administrator for access"

var errSignInTimeout = &Refusal{"the sign-in was not completed in time", "run `creto login` again"}

// A Login is the result of a sign-in.
type Login struct {
	Server Server
	Grant  *Grant
	// Credential gets new grants. If it is empty, Warning may say why.
	Credential, Warning string
	// Notice is what the server tells the person about their team.
	Notice string
}

func (s *Server) loginOf(t *oauth2.Token, err error) (*Login, error) {
	if err != nil {
		return nil, explain(err, tryAgain)
	}
	g, err := s.grantOf(t)
	if err != nil {
		return nil, err
	}
	details, _ := t.Extra("creto").(map[string]any)
	warning, _ := details["warning"].(string)
	notice, _ := details["notice"].(string)
	return &Login{Server: *s, Grant: g, Credential: t.RefreshToken, Warning: printable(warning), Notice: printable(notice)}, nil
}

// tokenOptions returns the parameters of a sign-in's token request.
func (s *Server) tokenOptions(options ...oauth2.AuthCodeOption) []oauth2.AuthCodeOption {
	if s.Role != "" {
		options = append(options, oauth2.SetAuthURLParam("role", s.Role))
	}
	return options
}

// SignInBrowser runs the authorization code flow with PKCE and a loopback redirect (RFC 8252). It
// calls open, which must not block, with the URL that the person has to visit.
func (s *Server) SignInBrowser(ctx context.Context, client *http.Client, open func(url string)) (*Login, error) {
	ctx, cancel := context.WithTimeoutCause(withClient(ctx, client), signInTimeout, errSignInTimeout)
	defer cancel()
	listener, err := ListenLoopback(ctx)
	if err != nil {
		return nil, err
	}
	config, state, verifier := s.config(), rand.Text(), oauth2.GenerateVerifier()
	config.RedirectURL = "http://" + listener.Addr().String() + "/callback"

	done := make(chan struct{})
	var once sync.Once
	var login *Login
	var failed error
	mux := http.NewServeMux()
	mux.HandleFunc("GET /callback", func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(state)) != 1 {
			showPage(w, http.StatusBadRequest, "This page belongs to another sign-in. Open the URL that creto login printed.")
			return
		}
		once.Do(func() {
			defer close(done)
			if code := query.Get("error"); code != "" {
				failed = &Refusal{"sign-in failed: " + printable(cmp.Or(query.Get("error_description"), code)), tryAgain}
				return
			}
			login, failed = s.loginOf(config.Exchange(ctx, query.Get("code"), s.tokenOptions(oauth2.VerifierOption(verifier))...))
		})
		if failed != nil {
			showPage(w, http.StatusForbidden, "Sign-in failed. Your terminal shows the reason.")
			return
		}
		showPage(w, http.StatusOK, "You are signed in to Creto. Close this tab and return to your terminal.")
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: requestTimeout}
	go server.Serve(listener) //nolint:errcheck // it ends with Close
	defer server.Close()

	open(config.AuthCodeURL(state, oauth2.S256ChallengeOption(verifier)))
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-done:
	}
	// Let the page reach the browser, but do not wait long for its spare connections.
	finish, cancelFinish := context.WithTimeout(ctx, time.Second)
	defer cancelFinish()
	_ = server.Shutdown(finish)
	return login, failed
}

func showPage(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	fmt.Fprintln(w, text)
}

// ListenLoopback listens on a free port that only this machine can reach.
func ListenLoopback(ctx context.Context) (net.Listener, error) {
	var config net.ListenConfig
	l, err := config.Listen(ctx, "tcp", "127.0.0.1:0")
	if err == nil {
		return l, nil
	}
	if l, err := config.Listen(ctx, "tcp", "[::1]:0"); err == nil {
		return l, nil
	}
	return nil, fmt.Errorf("listen on loopback: %w", err)
}

// SignInDevice runs the device flow (RFC 8628). It calls show with the URL that the person has to
// visit and the code to enter there.
func (s *Server) SignInDevice(ctx context.Context, client *http.Client, show func(url, code string)) (*Login, error) {
	if s.Device == "" {
		return nil, &Refusal{"this tenant's identity provider has no device flow", "run `creto login` without --device, on a machine with a browser"}
	}
	ctx, cancel := context.WithTimeout(withClient(ctx, client), signInTimeout)
	defer cancel()
	config := s.config()
	auth, err := config.DeviceAuth(ctx)
	if err != nil {
		return nil, explain(err, tryAgain)
	}
	show(printable(cmp.Or(auth.VerificationURIComplete, auth.VerificationURI)), printable(auth.UserCode))
	// The person may be halfway through the provider's pages, so a brief outage does not end the wait.
	const attempts = 5
	for n := 1; ; n++ {
		login, err := s.loginOf(config.DeviceAccessToken(ctx, auth, s.tokenOptions()...))
		switch {
		case errors.Is(ctx.Err(), context.DeadlineExceeded), err != nil && !auth.Expiry.IsZero() && time.Now().After(auth.Expiry):
			return nil, errSignInTimeout
		case err == nil, isRefusal(err), ctx.Err() != nil, n == attempts:
			return login, err
		}
	}
}
