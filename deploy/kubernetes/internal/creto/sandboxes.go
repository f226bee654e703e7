package creto

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// Template describes the sandboxes of one name.
type Template struct {
	Name      string    `json:"name"`
	Image     string    `json:"image"`
	Digest    string    `json:"digest"`
	Isolation string    `json:"isolation"`
	Resources Resources `json:"resources"`
	Warm      int64     `json:"warm"`
}

// Resources are a sandbox's limits.
type Resources struct {
	CPU    int64 `json:"cpu_millis,string"`
	Memory int64 `json:"memory_bytes,string"`
	Disk   int64 `json:"disk_bytes,string"`
}

// Pool is a template and its state on the nodes.
type Pool struct {
	Template Template `json:"template"`
	Nodes    int      `json:"nodes"`
	Ready    int64    `json:"ready"`
	Problems []string `json:"problems"`
}

// Sandbox is a long-lived sandbox.
type Sandbox struct {
	ID       uint64 `json:"claim,string"`
	Template string `json:"template"`
	Session  struct {
		Warm      bool   `json:"warm"`
		Expires   int64  `json:"expires_ns,string"`
		EndReason string `json:"end_reason"` // also set while the sandbox is ending
	} `json:"session"`
}

// Command is a program to run in a sandbox.
type Command struct {
	ID        string            `json:"process_id"`
	Args      []string          `json:"command"`
	Env       map[string]string `json:"env,omitempty"`
	Directory string            `json:"directory,omitempty"`
}

// Output is part of a command's output.
type Output struct {
	Stdout     []byte `json:"stdout"`
	Stderr     []byte `json:"stderr"`
	NextOffset uint64 `json:"next_offset,string"`
	Exited     bool   `json:"exited"`
	ExitCode   int    `json:"exit_code"`
}

// Templates returns all templates of the tenant.
func (c *Client) Templates(ctx context.Context, token string) ([]Pool, error) {
	var out struct{ Pools []Pool }
	err := c.call(ctx, token, http.MethodGet, "sandbox-templates", nil, &out)
	return out.Pools, err
}

// SetTemplate creates or replaces a template.
func (c *Client) SetTemplate(ctx context.Context, token string, t Template) error {
	return c.call(ctx, token, http.MethodPost, "sandbox-templates", map[string]any{"template": t}, new(struct{}))
}

// DeleteTemplate removes a template and its warm pool.
func (c *Client) DeleteTemplate(ctx context.Context, token, name string) error {
	return c.call(ctx, token, http.MethodDelete, "sandbox-templates/"+name, nil, new(struct{}))
}

// Create returns a running sandbox. A call with a key that was used before has the earlier result.
func (c *Client) Create(ctx context.Context, token, template, key string, timeout time.Duration) (*Sandbox, error) {
	return c.sandbox(ctx, token, http.MethodPost, "sandboxes", map[string]any{"template": template, "idempotency_key": key, "timeout_seconds": timeout / time.Second})
}

// Get returns a sandbox.
func (c *Client) Get(ctx context.Context, token string, id uint64) (*Sandbox, error) {
	return c.sandbox(ctx, token, http.MethodGet, fmt.Sprintf("sandboxes/%d", id), nil)
}

// Extend sets how much longer a sandbox may run.
func (c *Client) Extend(ctx context.Context, token string, id uint64, timeout time.Duration) (*Sandbox, error) {
	return c.sandbox(ctx, token, http.MethodPost, fmt.Sprintf("sandboxes/%d/extend", id), map[string]any{"timeout_seconds": timeout / time.Second})
}

// Kill ends a sandbox.
func (c *Client) Kill(ctx context.Context, token string, id uint64) (*Sandbox, error) {
	return c.sandbox(ctx, token, http.MethodPost, fmt.Sprintf("sandboxes/%d/kill", id), struct{}{})
}

func (c *Client) sandbox(ctx context.Context, token, method, path string, in any) (*Sandbox, error) {
	var out struct{ Sandbox *Sandbox }
	if err := c.call(ctx, token, method, path, in, &out); err != nil {
		return nil, err
	}
	if out.Sandbox == nil {
		return nil, errors.New("the response contains no sandbox; check the API URL")
	}
	return out.Sandbox, nil
}

// Start starts a command, unless the sandbox already has one with its ID.
func (c *Client) Start(ctx context.Context, token string, id uint64, cmd Command) error {
	return c.call(ctx, token, http.MethodPost, fmt.Sprintf("sandboxes/%d/processes", id), cmd, new(struct{}))
}

// Read returns a command's output from an offset on, and discards the output before it.
func (c *Client) Read(ctx context.Context, token string, id uint64, process string, offset uint64) (*Output, error) {
	out := new(Output)
	return out, c.call(ctx, token, http.MethodGet, fmt.Sprintf("sandboxes/%d/processes/%s/output?offset=%d", id, process, offset), nil, out)
}
