// Package nodeupdate gives the node on this host new settings or a new program, for `creto cluster
// update-node`. It reloads the node if it can, and otherwise drains and restarts it. If the node is
// then unhealthy, it gets its previous settings and program back.
//
// The work happens on the host, so that it also finishes if the operator's connection breaks.
package nodeupdate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	"github.com/creto-systems/creto/server/datadir"
)

// Defaults of Config.Wait and Config.Delay.
const (
	DefaultWait  = 10 * time.Minute
	DefaultDelay = 10 * time.Second
)

// Config describes one update.
type Config struct {
	Dir     string // of the node
	Files   Files
	Version string // of this program; a node that runs another, or a replaced file, is restarted
	// Wait is how long running calls get before a restart. Delay is how long load balancers get to
	// see that the node is not ready.
	Wait, Delay time.Duration
	// AsOwner runs the steps that read or write the node's files.
	AsOwner func(dir string, do func() error) error
	Log     func(format string, args ...any)
}

type update struct {
	Config
	old, next *datadir.Config
	previous  Files
	before    state // its status is nil if the node did not answer
}

// Run returns nil once the node runs this version with the new settings. Calls must not overlap.
func Run(ctx context.Context, c Config) error {
	u := &update{Config: c}
	if err := u.AsOwner(u.Dir, u.prepare); err != nil {
		return err
	}
	u.before = settledState(ctx, u.old)
	restart, err := u.install(ctx)
	if err != nil {
		return u.undoInstall(context.WithoutCancel(ctx), err)
	}
	if restart {
		// Only a restart ends a drain, so an interrupt can only shorten the wait.
		u.drain(ctx)
		if err := u.restart(context.WithoutCancel(ctx)); err != nil {
			return err
		}
	}
	return u.AsOwner(u.Dir, func() error { return u.Files.RemoveUnused(u.Dir) })
}

// prepare checks that the files are for this node, and keeps those that they replace.
func (u *update) prepare() (err error) {
	if u.old, err = datadir.LoadConfig(filepath.Join(u.Dir, datadir.ConfigFile)); err != nil {
		return fmt.Errorf("%w; if this host has lost its node, run setup with --replace HOST, or with --restore if it is the only host", err)
	}
	if u.next, err = datadir.ParseConfig(u.Files[datadir.ConfigFile]); err != nil {
		return fmt.Errorf("version %s refuses the new node.yaml: %w", u.Version, err)
	}
	u.next.DataDir = u.old.DataDir
	u.old.EnsureDefaults()
	u.next.EnsureDefaults()
	switch {
	case u.next.Inference.Tenant != u.old.Inference.Tenant:
		return fmt.Errorf("the node in %s belongs to another cluster", u.Dir)
	case u.next.Listen.Admin == "off":
		return errors.New("this command needs the node's admin socket; remove `listen: {admin: off}` from the settings")
	case u.next.Listen.Peer != u.old.Listen.Peer:
		return fmt.Errorf("the settings are for %s, but the node in %s is %s", u.next.Listen.Peer, u.Dir, u.old.Listen.Peer)
	}
	if err := errors.Join(u.next.Validate(), u.Files.CheckRotations(u.Dir)); err != nil {
		return err
	}
	u.previous, err = u.Files.current(u.Dir)
	return err
}

// install writes and checks the files, and reloads them. It reports whether the node must restart,
// and then has made sure that the cluster can do without it.
func (u *update) install(ctx context.Context) (restart bool, err error) {
	if err := u.write(u.Files); err != nil {
		return false, err
	}
	if err := errors.Join(u.AsOwner(u.Dir, u.checkGateways), u.checkKEKs(ctx)); err != nil {
		return false, err
	}
	if st := u.before.status; st != nil && st.GetVersion() == u.Version && !st.GetDraining() && replacedProgram(ctx) == "" {
		if restart, err = u.reload(ctx); err != nil {
			return false, err
		}
		if !restart {
			u.Log("Reloaded the settings, without a restart.")
			return false, u.awaitHealthy(ctx, u.next)
		}
	}
	return true, u.awaitSpareVoter(ctx)
}

func (u *update) write(files Files) error {
	return u.AsOwner(u.Dir, func() error { return files.Write(u.Dir) })
}

// checkGateways finds a file that would leave the restarted node running, but refusing calls.
func (u *update) checkGateways() error {
	c := u.next
	if _, err := gateway.LoadNodeConfig(c.Path(c.Inference.Config), gateway.Node{}); err != nil || !c.MCP.Enabled() {
		return err
	}
	_, err := mcpgateway.LoadNodeConfig(c.Path(c.MCP.Config))
	return err
}

// reload signals the node, and waits for the result.
func (u *update) reload(ctx context.Context) (needsRestart bool, err error) {
	start, err := readState(ctx, u.old)
	if err != nil {
		return false, err
	}
	if _, err := systemctl(ctx, "reload"); err != nil {
		return false, err
	}
	end, err := await(ctx, u.old, func(now state) error {
		if now.status.GetReload().GetCount() == start.status.GetReload().GetCount() {
			return errors.New("the node has not reloaded its settings")
		}
		return nil
	})
	if refusal := end.status.GetReload().GetError(); err == nil && refusal != "" {
		err = fmt.Errorf("the node %s; %s", refusal, seeLog)
	}
	return end.status.GetReload().GetNeedsRestart(), err
}

// undoInstall gives a node that has not restarted its previous settings.
func (u *update) undoInstall(ctx context.Context, cause error) error {
	if err := u.write(u.previous); err != nil {
		return fmt.Errorf("%w; restoring the previous settings failed too: %w", cause, err)
	}
	if u.before.status != nil {
		if _, err := u.reload(ctx); err != nil {
			return fmt.Errorf("%w; the previous files are back, but reloading them failed: %w", cause, err)
		}
	}
	return fmt.Errorf("%w; the node keeps its previous settings", cause)
}

// restart restarts a drained node, and goes back if it is unhealthy.
func (u *update) restart(ctx context.Context) error {
	if err := u.awaitSpareVoter(ctx); err != nil { // another node can fail during a long drain
		u.Log("The node keeps its vote, but can stay drained until the next update restarts it.")
		return u.undoInstall(ctx, err)
	}
	program, _ := os.Open(replacedProgram(ctx)) // nil if there is none; the open file outlasts the node
	defer program.Close()
	u.Log("Restarting the node.")
	cause := u.startWith(ctx, u.next)
	if cause == nil {
		u.Log("The node runs version %s with the new settings.", u.Version)
		return nil
	}
	u.Log("The node did not come back healthy. Restoring its previous settings.")
	if err := errors.Join(u.write(u.previous), u.restoreProgram(program)); err != nil {
		return fmt.Errorf("%w; restoring the previous settings failed too: %w", cause, err)
	}
	if err := u.startWith(ctx, u.old); err != nil {
		return fmt.Errorf("%w; it also fails with its previous settings: %w", cause, err)
	}
	return fmt.Errorf("%w; the node runs again with its previous settings", cause)
}

func (u *update) startWith(ctx context.Context, c *datadir.Config) error {
	// systemd counts planned restarts toward the unit's start limit. This fails for a unit that has never run.
	_, _ = systemctl(ctx, "reset-failed")
	if _, err := systemctl(ctx, "restart"); err != nil {
		return fmt.Errorf("the node did not start: %s", startFailure(ctx, err))
	}
	return u.awaitHealthy(ctx, c)
}
