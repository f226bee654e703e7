// Package claudehook calls the hooks that `creto run` installs, as Claude Code would.
package claudehook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// A Client has the hooks and the environment of one program.
type Client struct {
	Hooks map[string][]struct{ Hooks []handler }

	env       []string
	transport http.Transport
}

type handler struct {
	Command, URL string
	Headers      map[string]string
}

// An Answer is a hook's result.
type Answer struct {
	Refusal string        // why the call must not simply run, or ""
	Message string        // for the user, from an HTTP hook
	CPU     time.Duration // of a command hook's processes
}

// New returns the client for a program's arguments and environment.
func New(args, env []string) (*Client, error) {
	c := &Client{env: env}
	if json.Unmarshal([]byte(args[slices.Index(args, "--settings")+1]), c) != nil {
		return nil, fmt.Errorf("creto run installed no hook: %q", args)
	}
	if file := c.getenv("NODE_EXTRA_CA_CERTS"); file != "" {
		roots, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		c.transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		c.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(roots)
	}
	// This is the worst case. Claude Code can reuse a connection.
	c.transport.DisableKeepAlives = true
	return c, nil
}

func (c *Client) getenv(name string) string {
	for _, variable := range c.env {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// Send gives an event to its hook.
func (c *Client) Send(ctx context.Context, name string, event []byte) (Answer, error) {
	if len(c.Hooks[name]) == 0 {
		return Answer{}, fmt.Errorf("creto run installed no %s hook", name)
	}
	h := c.Hooks[name][0].Hooks[0]
	if h.URL != "" {
		return c.post(ctx, h, event)
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", h.Command)
	cmd.Env, cmd.Stdin = c.env, bytes.NewReader(event)
	out, err := cmd.CombinedOutput()
	if err != nil && len(out) == 0 {
		return Answer{}, err
	}
	return Answer{Refusal: string(out), CPU: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}, nil
}

func (c *Client) post(ctx context.Context, h handler, event []byte) (Answer, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL, bytes.NewReader(event))
	if err != nil {
		return Answer{}, err
	}
	for name, value := range h.Headers {
		req.Header.Set(name, os.Expand(value, c.getenv))
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return Answer{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return Answer{}, fmt.Errorf("the hook answered %s", resp.Status)
	}
	var body struct {
		Reason, SystemMessage string
		HookSpecificOutput    struct{ PermissionDecisionReason string }
	}
	err = json.NewDecoder(resp.Body).Decode(&body)
	return Answer{Refusal: cmp.Or(body.Reason, body.HookSpecificOutput.PermissionDecisionReason), Message: body.SystemMessage}, err
}
