package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/tenant"
)

// A sandbox host has no state to keep and opens no port. So each change gives it a whole new
// directory with a new identity, and a report from that identity shows that the host has the change.
// Only a cluster admin can make an identity, so a run without the recovery file replaces the settings
// over ssh, and the host keeps its own.

// installSandboxNode unpacks a directory from standard input where the packages' unit expects it.
const installSandboxNode = `sudo sh -ec "systemctl stop creto-sandbox-node; mkdir -p /etc/creto /var/lib/creto-sandbox; ` +
	`cd /var/lib/creto-sandbox; rm -rf ` + hosts.SandboxFilesDir + `; tar -xo; ln -sfr sandbox.* /etc/creto; systemctl enable --now creto-sandbox-node"`

// sandboxHosts is the plan for the sandbox hosts.
type sandboxHosts struct {
	*cluster
	steps    steps
	replace  string // Config.Replace, as it was for the plan
	nodes    []tenant.SandboxNode
	files    hosts.Settings
	revision string
	running  map[nhi.ID]bool // has every sandbox node that is not revoked
	migrated bool            // a revision in nodes has the current key, and that in creto.state has not
}

func (h *sandboxHosts) sandboxDir(host string) string { return filepath.Join(h.dir, "sandbox", host) }

// planSandboxHosts plans a directory for each sandbox host that lacks the file's settings, and revokes
// the identities that no host needs. restore identifies the ledger's last restore.
func planSandboxHosts(ctx context.Context, c *cluster, restore string) (*sandboxHosts, error) {
	state, err := tenant.LoadState(c.File, c.recovery.Tenant)
	if err != nil {
		return nil, err
	}
	h := &sandboxHosts{cluster: c, replace: c.Replace, nodes: state.Sandboxes, running: map[nhi.ID]bool{}}
	if len(c.File.Sandboxes.Hosts)+len(h.nodes) == 0 {
		return h, nil
	}
	if err := h.read(ctx, restore); err != nil {
		return nil, fmt.Errorf("read the sandbox hosts: %w", err)
	}
	if !c.recovery.HasKeys() {
		return h, h.planUpdates()
	}
	for _, n := range h.nodes {
		running, registered := h.running[n.ID]
		current, listed := h.current(n.Host), slices.Contains(c.File.Sandboxes.Hosts, n.Host)
		// An outdated node serves until its successor runs.
		if !registered || listed && (n.ID == current || running && !h.running[current] && n.Host != h.replace) {
			continue
		}
		h.steps.add(consent.ID{Verb: consent.RevokeNode, Object: n.ID.String()},
			func(ctx context.Context) error { return c.revokeNode(ctx, n.ID) }, "revoke the sandbox node %s of %s", n.ID, n.Host)
	}
	for _, host := range c.File.Sandboxes.Hosts {
		if h.current(host).IsZero() {
			h.steps.add(consent.ID{Verb: consent.WriteSandboxDir, Object: host},
				func(ctx context.Context) error { return h.write(ctx, host) }, "write a new directory for the sandbox host %s", host)
		}
	}
	return h, nil
}

// planUpdates is the plan of a run without the recovery file.
func (h *sandboxHosts) planUpdates() error {
	newest := map[string]int{} // in h.nodes
	for i, n := range h.nodes {
		if _, registered := h.running[n.ID]; !registered {
			continue
		}
		if _, twice := newest[n.Host]; twice || !slices.Contains(h.File.Sandboxes.Hosts, n.Host) {
			return h.needsFile("revoking a sandbox node of " + n.Host)
		}
		newest[n.Host] = i
	}
	for _, host := range h.File.Sandboxes.Hosts {
		switch i, exists := newest[host]; {
		case !exists:
			return h.needsFile("the new sandbox host " + host)
		case h.nodes[i].Revision == h.revision:
		case !h.SSH:
			return h.needsFile("without --ssh, updating the sandbox host " + host)
		default:
			h.steps.add(consent.ID{Verb: consent.UpdateSettings, Object: host, Effect: consent.Restart}, func(ctx context.Context) error {
				if err := h.hosts.UpdateSandboxHost(ctx, host, h.files); err != nil {
					return err
				}
				h.nodes[i].Revision = h.revision
				return h.saveNodes()
			}, "update the settings on the sandbox host %s, which ends its sandboxes", host)
		}
	}
	return nil
}

// apply takes the steps, and returns the hosts that do not run with the file's settings.
func (h *sandboxHosts) apply(ctx context.Context) ([]finding, error) {
	if h.migrated {
		if err := h.saveNodes(); err != nil {
			return nil, err
		}
	}
	if err := h.take(ctx, h.steps); err != nil {
		return nil, err
	}
	if err := h.removeUsedDirs(); err != nil {
		return nil, err
	}
	return h.explain(), nil
}

func (h *sandboxHosts) read(ctx context.Context, restore string) (err error) {
	if h.files, err = hosts.SandboxSettings(h.File, h.recovery.Tenant); err != nil {
		return err
	}
	text := fmt.Sprintf("creto/setup/sandbox/v1 %q %q", restore, h.files) // a restore replaces the CA
	h.revision = h.recovery.Digest(text)
	for i, n := range h.nodes {
		h.nodes[i].Revision = h.recovery.Migrate(n.Revision, text)
		h.migrated = h.migrated || h.nodes[i].Revision != n.Revision
	}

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
	return !id.IsZero() && !h.running[id] && !hosts.Exists(h.sandboxDir(host))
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
	for _, n := range slices.Backward(h.nodes) {
		if n.Host != host {
			continue
		}
		if _, registered := h.running[n.ID]; registered && n.Revision == h.revision && host != h.replace {
			return n.ID
		}
		break
	}
	return nhi.ID{}
}

// usedInPlace reports whether a node has run in the directory itself, instead of in a copy.
func usedInPlace(dir string) bool { return hosts.Exists(filepath.Join(dir, "local", "images")) }

func (h *sandboxHosts) write(ctx context.Context, host string) error {
	dir := h.sandboxDir(host)
	if usedInPlace(dir) {
		return fmt.Errorf("a node has run in %s; stop it, delete the directory, and run setup again", dir)
	}
	var joined *server.JoinResult
	err := h.atLeader(ctx, "a leader", func(l *leaderConn) error {
		token, err := l.joinToken(ctx, registry.RoleSandbox)
		if err := errors.Join(err, os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
			return err
		}
		joined, err = server.JoinCluster(ctx, server.JoinConfig{Addr: l.Addr, Token: token, Bundle: h.recovery.TrustedCAs(), Role: "sandbox", Dir: dir})
		return err
	})
	if err != nil {
		return err
	}
	// Without a revision, the next run revokes the identity of a directory that stays incomplete.
	h.nodes = append(h.nodes, tenant.SandboxNode{Host: host, ID: joined.NodeID})
	if err := errors.Join(h.saveNodes(), os.Mkdir(filepath.Join(dir, hosts.SandboxFilesDir), 0o700)); err != nil {
		return err
	}
	for name, data := range h.files {
		if err := durable.Replace(filepath.Join(dir, name), data, 0o600); err != nil {
			return err
		}
	}
	h.nodes[len(h.nodes)-1].Revision = h.revision
	return h.saveNodes()
}

func (h *sandboxHosts) saveNodes() error {
	return h.editState(func(state *tenant.State) { state.Sandboxes = h.nodes })
}

// removeUsedDirs deletes the directories that no host waits for.
func (h *sandboxHosts) removeUsedDirs() error {
	for _, n := range h.nodes {
		waits := slices.Contains(h.File.Sandboxes.Hosts, n.Host) && !h.running[h.current(n.Host)]
		if dir := h.sandboxDir(n.Host); !waits && filepath.IsLocal(n.Host) && !usedInPlace(dir) {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// explain says how to start each host that does not run with the file's settings.
func (h *sandboxHosts) explain() (findings []finding) {
	for _, host := range h.File.Sandboxes.Hosts {
		switch dir := h.sandboxDir(host); {
		case h.running[h.current(host)]:
		case hosts.Exists(dir):
			findings = append(findings, finding{kind: pending})
			h.Print("Start the sandbox host %s, which ends any sandboxes on it. Then run setup again, to delete the unencrypted keys here:", host)
			h.Print("  tar -c -C %s . | ssh %s '%s'", h.Quote(dir), host, installSandboxNode)
			h.Log("If the certificate in that directory has expired, run setup with --replace %s.", host)
		default:
			findings = append(findings, finding{kind: down, host: host})
			h.Log("The sandbox host %s does not report. If it lost its disk or its certificate expired, run setup with --replace %[1]s.", host)
		}
	}
	return findings
}
