package server

import (
	"context"
	"sync"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// reloadable is an [InferenceGateway] that can read its file again.
type reloadable interface {
	Reload(ctx context.Context) (needsRestart bool, err error)
}

// loadedConfig says which files a node runs with. It is kept across Restart, which does not read them.
type loadedConfig struct {
	startSum string // Config.StartSum when the process started

	mu     sync.Mutex
	sum    string                // guarded by mu; the Config.FileSum that is fully in effect
	reload *cretov1.ReloadStatus // guarded by mu; replaced, never changed
}

func (c *loadedConfig) get() (sum string, reload *cretov1.ReloadStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sum, c.reload
}

// record notes the result of reloading the files with this sum.
func (c *loadedConfig) record(sum string, result *cretov1.ReloadStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	result.Count = c.reload.GetCount() + 1
	c.reload = result
	if result.GetError() == "" && !result.GetNeedsRestart() {
		c.sum = sum
	}
}

// runReloads reloads the node's files on each signal.
func (h gatewayHost) runReloads(ctx context.Context) error {
	for {
		select {
		case <-h.s.opt.Reload:
			sum := h.s.cfg.FileSum() // first, because node.yaml is replaced last
			h.s.opt.loaded.record(sum, h.reload(ctx))
		case <-ctx.Done():
			return nil
		}
	}
}

// reload applies what can change while the node runs. Provider keys and the secrets for sign-in are
// read when they are used. Only the log has the cause of an error, which can quote a secret.
func (h gatewayHost) reload(ctx context.Context) *cretov1.ReloadStatus {
	s := h.s
	result := &cretov1.ReloadStatus{NeedsRestart: s.cfg.StartSum() != s.opt.loaded.startSum}
	check := func(file string, err error) {
		if err != nil {
			result.Error = "cannot load " + file
		}
	}
	if g, ok := s.opt.Inference.(reloadable); ok {
		needsRestart, err := g.Reload(ctx)
		result.NeedsRestart = result.NeedsRestart || needsRestart
		check(s.cfg.Inference.Config, err)
	}
	if mcp := (mcpHost{s}); mcp.gateway() != nil {
		check(s.cfg.MCP.Config, upstreamHost{s}.loadMCP(mcp.gateway()))
	}
	if s.apiCert != nil {
		check(s.cfg.APITLS.Cert, s.apiCert.Reload())
	}
	return result
}
