package setup

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/internal/lib/durable"
	"github.com/creto-systems/creto/internal/ops/certs"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A sandbox host has no state to keep and opens no port. So each change gives it a whole new
// directory with a new identity, and a report from that identity shows that the host has the change.

// installSandboxNode unpacks a directory from standard input where the packages' unit expects it.
const installSandboxNode = `sudo sh -ec "systemctl stop creto-sandbox-node; mkdir -p /etc/creto /var/lib/creto-sandbox; ` +
	`cd /var/lib/creto-sandbox; rm -rf ` + sandboxFilesDir + `; tar -xo; ln -sfr sandbox.* /etc/creto; systemctl enable --now creto-sandbox-node"`

// sandboxNode is an identity that setup has made for a sandbox host. The state file keeps revoked
// ones too, because a restore can bring them back.
type sandboxNode struct {
	Host     string `json:"host"`
	ID       nhi.ID `json:"id"`
	Revision string `json:"revision"` // of its settings
}

// sandboxHosts is one run's view of the sandbox hosts.
type sandboxHosts struct {
	*Setup
	state    tenantState
	files    settings
	revision string
	running  map[nhi.ID]bool // has every sandbox node that is not revoked
}

func (s *Setup) sandboxDir(host string) string { return filepath.Join(s.dir, "sandbox", host) }

// changeSandboxHosts writes a directory for each sandbox host that lacks the file's settings, and
// revokes the identities that no host needs.
func (s *Setup) changeSandboxHosts(ctx context.Context, o *outcome) error {
	h := &sandboxHosts{Setup: s, running: map[nhi.ID]bool{}}
	if err := h.state.load(s.File, s.recovery.Tenant); err != nil || len(s.File.Sandboxes.Hosts)+len(h.state.Sandboxes) == 0 {
		return err
	}
	if err := h.read(ctx); err != nil {
		return fmt.Errorf("read the sandbox hosts: %w", err)
	}
	plan := &membership{Setup: s}
	for _, n := range h.state.Sandboxes {
		running, registered := h.running[n.ID]
		current, listed := h.current(n.Host), slices.Contains(s.File.Sandboxes.Hosts, n.Host)
		// An outdated node serves until its successor runs.
		if !registered || listed && (n.ID == current || running && !h.running[current] && n.Host != s.Replace) {
			continue
		}
		plan.plan(func(ctx context.Context) error { return s.revokeNode(ctx, n.ID) }, "revoke the sandbox node %s of %s", n.ID, n.Host)
	}
	for _, host := range s.File.Sandboxes.Hosts {
		if h.current(host).IsZero() {
			plan.plan(func(ctx context.Context) error { return h.write(ctx, host) }, "write a new directory for the sandbox host %s", host)
		}
	}
	if err := s.applyMembers(ctx, plan, o); err != nil {
		return err
	}
	return h.report(o)
}

func (h *sandboxHosts) read(ctx context.Context) (err error) {
	if h.files, err = sandboxSettings(h.File, h.recovery.Tenant); err != nil {
		return err
	}
	// The key keeps a reader of the state file from testing guesses of a secret. It outlasts rotations.
	keys := h.recovery.keysOf(h.recovery.Gateway)
	sum := hmac.New(sha256.New, keys[len(keys)-1].Seed)
	fmt.Fprintf(sum, "creto/setup/sandbox/v1 %q %q", h.state.Restore, h.files) // a restore replaces the CA
	h.revision = fmt.Sprintf("%.8x", sum.Sum(nil))

	// A server that has just started has no reports yet.
	for start := time.Now(); ; {
		if err := h.readReports(ctx); err != nil {
			return err
		}
		if !slices.ContainsFunc(h.File.Sandboxes.Hosts, h.isDown) || time.Since(start) > 2*certs.ReportInterval {
			return nil
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// isDown reports whether a host has got its directory, and does not report.
func (h *sandboxHosts) isDown(host string) bool {
	id := h.current(host)
	return !id.IsZero() && !h.running[id] && !exists(h.sandboxDir(host))
}

func (h *sandboxHosts) readReports(ctx context.Context) error {
	return h.atLeader(ctx, "a leader", func(l *leaderConn) error {
		r, err := cretov1.NewCertificateServiceClient(l.client).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{})
		for _, m := range r.GetMembers() {
			if id, _ := nhi.ParseID(m.GetNodeId()); m.GetSandbox() {
				h.running[id] = m.GetProblem() == ""
			}
		}
		return err
	})
}

// current returns a host's newest identity if that has the file's settings, and otherwise zero.
func (h *sandboxHosts) current(host string) nhi.ID {
	for _, n := range slices.Backward(h.state.Sandboxes) {
		if n.Host != host {
			continue
		}
		if _, registered := h.running[n.ID]; registered && n.Revision == h.revision && host != h.Replace {
			return n.ID
		}
		break
	}
	return nhi.ID{}
}

// usedInPlace reports whether a node has run in the directory itself, instead of in a copy.
func usedInPlace(dir string) bool { return exists(filepath.Join(dir, "local", "images")) }

func (h *sandboxHosts) write(ctx context.Context, host string) error {
	dir := h.sandboxDir(host)
	if usedInPlace(dir) {
		return fmt.Errorf("a node has run in %s; stop it, delete the directory, and run setup again", dir)
	}
	var joined *node.JoinResult
	err := h.atLeader(ctx, "a leader", func(l *leaderConn) error {
		token, err := l.joinToken(ctx, registry.RoleSandbox)
		if err := errors.Join(err, os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
			return err
		}
		joined, err = node.JoinCluster(ctx, node.JoinConfig{Addr: l.addr, Token: token, Bundle: h.recovery.trustedCAs(), Role: "sandbox", Dir: dir})
		return err
	})
	if err != nil {
		return err
	}
	// Without a revision, the next run revokes the identity of a directory that stays incomplete.
	h.state.Sandboxes = append(h.state.Sandboxes, sandboxNode{Host: host, ID: joined.NodeID})
	if err := errors.Join(h.state.write(h.File), os.Mkdir(filepath.Join(dir, sandboxFilesDir), 0o700)); err != nil {
		return err
	}
	for name, data := range h.files {
		if err := durable.Replace(filepath.Join(dir, name), data, 0o600); err != nil {
			return err
		}
	}
	h.state.Sandboxes[len(h.state.Sandboxes)-1].Revision = h.revision
	return h.state.write(h.File)
}

// report deletes the directories that no host waits for, and says how to start the others.
func (h *sandboxHosts) report(o *outcome) error {
	for _, n := range h.state.Sandboxes {
		waits := slices.Contains(h.File.Sandboxes.Hosts, n.Host) && !h.running[h.current(n.Host)]
		if dir := h.sandboxDir(n.Host); !waits && filepath.IsLocal(n.Host) && !usedInPlace(dir) {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	for _, host := range h.File.Sandboxes.Hosts {
		switch dir := h.sandboxDir(host); {
		case h.running[h.current(host)]:
		case exists(dir):
			o.sandboxesWait = true
			h.Print("Start the sandbox host %s, which ends any sandboxes on it. Then run setup again, to delete the unencrypted keys here:", host)
			h.Print("  tar -c -C %s . | ssh %s '%s'", h.Quote(dir), host, installSandboxNode)
			h.Log("If the certificate in that directory has expired, run setup with --replace %s.", host)
		default:
			o.sandboxesDown = append(o.sandboxesDown, host)
			h.Log("The sandbox host %s does not report. If it lost its disk or its certificate expired, run setup with --replace %[1]s.", host)
		}
	}
	return nil
}
