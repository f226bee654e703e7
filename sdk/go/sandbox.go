package creto

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrNoSandboxToken reports that a client's token is missing or is not an agent's API token.
var ErrNoSandboxToken = errors.New("sandboxes require an agent's API token; `creto agent env NAME --api` prints it")

const (
	maxSandboxTime = 24 * time.Hour
	maxSandboxWait = 50 * time.Second
)

// Sandboxes creates sandboxes with an agent's API token. It is safe for concurrent use.
type Sandboxes struct {
	conn      *sandboxConn
	tenant    nhi.ID
	reads     cretov1.SandboxServiceClient
	sessions  cretov1.SandboxSessionServiceClient
	processes cretov1.SandboxProcessServiceClient
	workspace cretov1.SandboxWorkspaceServiceClient
	list      cretov1.SandboxListServiceClient
}

// Sandboxes returns the sandbox API for the client's token.
func (c *Client) Sandboxes() (*Sandboxes, error) {
	tenant, ok := c.creds.tenant()
	if !ok {
		return nil, ErrNoSandboxToken
	}
	conn := &sandboxConn{ClientConnInterface: c}
	return &Sandboxes{
		tenant: tenant, conn: conn,
		reads: cretov1.NewSandboxServiceClient(conn), sessions: cretov1.NewSandboxSessionServiceClient(conn),
		processes: cretov1.NewSandboxProcessServiceClient(conn),
		workspace: cretov1.NewSandboxWorkspaceServiceClient(conn),
		list:      cretov1.NewSandboxListServiceClient(conn),
	}, nil
}

// Tenant returns the token's tenant.
func (s *Sandboxes) Tenant() nhi.ID { return s.tenant }

// SandboxOptions describe a new sandbox. Only Template is required. Durations are rounded up to
// whole seconds.
type SandboxOptions struct {
	Template string
	// Key is an idempotency key. Creating a sandbox with the same key returns the first one.
	Key string
	// Isolation is the weakest acceptable isolation: container, userspace-kernel, vm or confidential.
	// The template's applies if it is stronger.
	Isolation string
	// Resources lowers the template's limits. Such a sandbox is not taken from the warm pool.
	Resources *cretov1.SandboxResources

	Timeout     time.Duration // until the sandbox ends unless it is extended; default 10m, at most 24h
	IdleTimeout time.Duration // without a running command or a call; 0 means never
	Wait        time.Duration // for a node with free capacity; default 30s, at most 50s

	Network string   // policy (default), inference or none
	Secrets []string // names of the node's secrets that the sandbox may use
	// HookClient is the coding agent whose hook the caller will install: claude, or empty. It applies
	// to a sandbox with the secret creto.run, where a supervised agent must name one.
	HookClient string
	// Budget is the most that a run's model calls may cost, such as "5USD". The default is the
	// template's.
	Budget string

	// Env is added to the environment of every command. It is not recorded in the log.
	Env map[string]string
	// Dir is created and becomes the working directory for commands and relative paths. The default
	// is the image's if that is writable, or else the home directory.
	Dir string
}

// Sandbox is a handle to a long-lived sandbox. It is safe for concurrent use.
type Sandbox struct {
	api *Sandboxes
	id  uint64
}

// Create starts a sandbox, and returns once its receipt is in the log. The sandbox outlives ctx:
// it runs until Kill or its timeout, even if ctx ends during this call.
func (s *Sandboxes) Create(ctx context.Context, o SandboxOptions) (*Sandbox, error) {
	timeout, timeoutErr := inUnits("timeout", o.Timeout, maxSandboxTime, time.Second)
	idle, idleErr := inUnits("idle timeout", o.IdleTimeout, maxSandboxTime, time.Second)
	wait, waitErr := inUnits("wait", o.Wait, maxSandboxWait, time.Second)
	if err := cmp.Or(timeoutErr, idleErr, waitErr); err != nil {
		return nil, fmt.Errorf("create sandbox: %w", err)
	}
	resp, err := s.sessions.CreateSandbox(ctx, &cretov1.CreateSandboxRequest{
		Tenant: s.tenant[:], Template: o.Template, IdempotencyKey: cmp.Or(o.Key, rand.Text()), Isolation: o.Isolation,
		Resources: o.Resources, TimeoutSeconds: timeout, IdleTimeoutSeconds: idle, WaitSeconds: wait, Network: o.Network,
		Secrets: o.Secrets, HookClient: o.HookClient, Budget: o.Budget,
	})
	if err != nil {
		return nil, sandboxError(err)
	}
	sandbox := s.Attach(resp.GetSandbox().GetClaim())
	if len(o.Env) > 0 || o.Dir != "" {
		_, err = sandbox.configure(ctx, o.Env, o.Dir)
	}
	if err != nil {
		if o.Key == "" { // with a key, the sandbox can be an earlier call's
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
			defer cancel()
			_, _ = sandbox.Kill(ctx) // otherwise it ends at its timeout
		}
		return nil, fmt.Errorf("configure sandbox %d: %w", sandbox.id, err)
	}
	return sandbox, nil
}

// List returns the running sandboxes that the token can use, newest first and without receipts.
func (s *Sandboxes) List(ctx context.Context) ([]*cretov1.Sandbox, error) {
	resp, err := s.list.ListRunningSandboxes(ctx, &cretov1.ListRunningSandboxesRequest{Tenant: s.tenant[:]})
	return resp.GetSandboxes(), sandboxError(err)
}

// inUnits converts a duration, rounding up so that a short one does not become the default.
func inUnits(name string, d, most, unit time.Duration) (uint32, error) {
	if d < 0 || d > most {
		return 0, fmt.Errorf("%s %s is outside 0s to %s", name, d, most)
	}
	return uint32((d + unit - 1) / unit), nil
}

// Attach returns a handle to an existing sandbox of the same agent. It makes no call.
func (s *Sandboxes) Attach(id uint64) *Sandbox { return &Sandbox{api: s, id: id} }

// ID returns the sandbox's ID, which is the index of the event that created it.
func (s *Sandbox) ID() uint64 { return s.id }

// Info returns the sandbox's state, limits, usage and receipt.
func (s *Sandbox) Info(ctx context.Context) (*cretov1.Sandbox, error) {
	resp, err := s.api.reads.GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: s.api.tenant[:], Claim: s.id})
	return resp.GetSandbox(), sandboxError(err)
}

// Dir returns the sandbox's working directory.
func (s *Sandbox) Dir(ctx context.Context) (string, error) { return s.configure(ctx, nil, "") }

func (s *Sandbox) configure(ctx context.Context, env map[string]string, dir string) (string, error) {
	resp, err := s.api.workspace.ConfigureSandbox(ctx, &cretov1.ConfigureSandboxRequest{Tenant: s.api.tenant[:], Claim: s.id, Env: env, Directory: dir})
	return resp.GetDirectory(), sandboxError(err)
}

// Extend sets the sandbox to end after timeout, counted from now.
func (s *Sandbox) Extend(ctx context.Context, timeout time.Duration) (*cretov1.Sandbox, error) {
	seconds, err := inUnits("timeout", timeout, maxSandboxTime, time.Second)
	if err != nil {
		return nil, fmt.Errorf("extend sandbox: %w", err)
	}
	resp, err := s.api.sessions.ExtendSandbox(ctx, &cretov1.ExtendSandboxRequest{Tenant: s.api.tenant[:], Claim: s.id, TimeoutSeconds: seconds})
	return resp.GetSandbox(), sandboxError(err)
}

// Kill ends the sandbox, and waits up to 10 seconds for its final usage. Killing a sandbox that has
// ended is not an error.
func (s *Sandbox) Kill(ctx context.Context) (*cretov1.Sandbox, error) {
	resp, err := s.api.sessions.KillSandbox(ctx, &cretov1.KillSandboxRequest{Tenant: s.api.tenant[:], Claim: s.id})
	return resp.GetSandbox(), sandboxError(err)
}
