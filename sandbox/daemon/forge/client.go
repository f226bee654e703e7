// Package forge reads issues and opens pull requests with the APIs of GitHub, GitLab and Gitea.
// A sandbox node uses it for a run, so that the agent needs neither a token nor access to the API.
package forge

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/redact"
)

// The types of hosts. Forgejo has Gitea's API.
const (
	GitHub = "github"
	GitLab = "gitlab"
	Gitea  = "gitea"
)

// Types lists the types of hosts.
var Types = []string{GitHub, GitLab, Gitea}

const (
	maxResponse    = 64 << 20 // a comparison includes its diffs
	maxPages       = 100      // of 50 items
	requestTimeout = time.Minute
)

// A Client uses the API of one repository. It is safe for concurrent use.
type Client struct {
	kind    string
	name    string // OWNER/NAME
	web     string // the repository's page
	api     string // the repository's URL in the API
	graphQL string // GitHub's endpoint
	http    *http.Client
	secret  string // the name, for errors
	token   func(context.Context) ([]byte, error)
}

// New returns a client for the repository with this clone URL. token is called for each request.
func New(kind string, clone *url.URL, transport http.RoundTripper, secret string, token func(context.Context) ([]byte, error)) (*Client, error) {
	host, name := strings.ToLower(clone.Host), strings.TrimSuffix(strings.Trim(clone.EscapedPath(), "/"), ".git")
	c := &Client{kind: kind, name: name, web: "https://" + host + "/" + name, secret: secret, token: token}
	c.http = &http.Client{
		Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // the token stays with this URL
	}
	segments := strings.Split(name, "/")
	switch {
	case len(segments) < 2 || path.Clean("/"+name) != "/"+name || kind == GitHub && len(segments) > 2:
		return nil, fmt.Errorf("%s is not the URL of a repository on %s", clone, kind)
	case kind == GitLab:
		c.api = "https://" + host + "/api/v4/projects/" + strings.Join(segments, "%2F")
	case kind == Gitea: // which can be below a path
		c.name = path.Join(segments[len(segments)-2:]...)
		c.api = strings.TrimSuffix(c.web, c.name) + "api/v1/repos/" + c.name
	case host == "github.com" || strings.HasSuffix(host, ".ghe.com"):
		c.api = "https://api." + host + "/repos/" + name
		c.graphQL = "https://api." + host + "/graphql"
	default:
		c.api = "https://" + host + "/api/v3/repos/" + name
		c.graphQL = "https://" + host + "/api/graphql"
	}
	return c, nil
}

func (c *Client) get(ctx context.Context, route string, result any) error {
	return c.call(ctx, http.MethodGet, route, nil, result)
}

// call sends a request to a route below the repository, and decodes the response into result.
func (c *Client) call(ctx context.Context, method, route string, fields map[string]any, result any) error {
	return c.send(ctx, method, c.api+route, fields, result)
}

// send repeats a request after a passing failure, so it must do no harm if it arrives twice.
func (c *Client) send(ctx context.Context, method, url string, fields map[string]any, result any) error {
	return retry(ctx, func() error { return c.sendOnce(ctx, method, url, fields, result) })
}

// newRequest returns an authenticated request, and its token.
func (c *Client) newRequest(ctx context.Context, method, url string, body []byte) (*http.Request, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	token, err := c.token(ctx)
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set("Authorization", "Bearer "+string(token))
	req.Header.Set("User-Agent", "creto")
	return req, token, nil
}

func (c *Client) sendOnce(ctx context.Context, method, url string, fields map[string]any, result any) error {
	var body []byte
	if fields != nil {
		body, _ = json.Marshal(fields) // strings and booleans
	}
	req, token, err := c.newRequest(ctx, method, url, body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return err
	} else if err != nil {
		return &passingError{error: err}
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse)); err != nil {
		return &passingError{error: fmt.Errorf("%s %s: %w", method, req.URL, err)}
	}
	// The transport covers errors. An issue or a diff can have the token too, and the agent reads those.
	body = bytes.ReplaceAll(body, token, []byte(redact.Mark))
	if resp.StatusCode >= http.StatusMultipleChoices {
		return c.explain(req, resp, body)
	}
	if json.Unmarshal(body, result) != nil {
		return fmt.Errorf("%s %s: the answer is not one of %s, or exceeds %d MiB; check api in secret %s", method, req.URL, c.kind, maxResponse>>20, c.secret)
	}
	return nil
}

// list returns all pages of a route. Hosts can have smaller pages than were asked for, and some of
// Gitea's routes return everything on each page.
func list[T any](ctx context.Context, c *Client, route string, query url.Values) (all []T, _ error) {
	var previous json.RawMessage
	for page := 1; page <= maxPages; page++ {
		var raw json.RawMessage
		var items []T
		if err := c.get(ctx, fmt.Sprintf("%s?per_page=50&limit=50&page=%d&%s", route, page, query.Encode()), &raw); err != nil {
			return nil, err
		}
		if json.Unmarshal(raw, &items) != nil {
			return nil, fmt.Errorf("GET %s: the answer is not a list of %s", route, c.kind)
		}
		if len(items) == 0 || bytes.Equal(raw, previous) {
			return all, nil
		}
		all, previous = append(all, items...), raw
	}
	return nil, fmt.Errorf("GET %s: the list has more than %d pages", route, maxPages)
}
