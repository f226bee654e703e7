package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"

	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/nodeupdate"
	"github.com/creto-systems/creto/setup/spec"
)

// updateCommand runs on a host, with an archive of its settings as input.
func (s *Set) updateCommand() string {
	command := "creto cluster update-node --dir " + hostDir
	wait, delay := s.File.Drain.Times()
	if wait != nodeupdate.DefaultWait {
		command += " --wait " + wait.String()
	}
	if delay != nodeupdate.DefaultDelay {
		command += " --delay " + delay.String()
	}
	return command
}

func (d *sshDriver) PlanUpdates(ctx context.Context, needs []Need) (plan Plan, _ error) {
	var hosts []int
	restarts := false
	for _, n := range d.updateOrder(needs, None, Start, Update, Restart, Repair) { // any host can lack the package
		step, err := d.planUpdate(ctx, n)
		if err != nil {
			return Plan{}, err
		}
		if step != nil {
			restarts = restarts || d.pkg != nil || n.Action != Update || !n.change.reloads()
			hosts = append(hosts, n.Host)
			plan.Changes = append(plan.Changes, *step)
			plan.Apply = func(ctx context.Context) error { return d.updateHosts(ctx, hosts) }
		}
	}
	if restarts && !d.warned {
		d.warned = true
		d.warnIfOneHostServes(ctx)
	}
	return plan, nil
}

// planUpdate returns the change of a host, or nil if there is nothing to do there.
func (d *sshDriver) planUpdate(ctx context.Context, n Need) (*consent.Change, error) {
	if n.Action == Start {
		if _, err := d.ssh(ctx, n.Host, "true", nil); errors.Is(err, ErrDown) {
			return nil, nil // the other hosts can still reload, and the report names this one
		}
	}
	if err := d.checkPackageOn(ctx, n.Host); err != nil {
		return nil, err
	}
	return d.changeFor(n), nil
}

// changeFor returns nil if a host needs nothing.
func (d *sshDriver) changeFor(n Need) *consent.Change {
	host, p := d.File.Hosts[n.Host], d.Probes[n.Host]
	onHost := func(verb consent.Verb, effect consent.Effect, text string) *consent.Change {
		return &consent.Change{ID: consent.ID{Verb: verb, Object: host, Effect: effect}, Text: text}
	}
	switch {
	case d.pkg != nil && !d.pkg.runsOn(n.Host, p):
		return onHost(consent.InstallPackage, consent.Restart, fmt.Sprintf("install %s on %s, and restart its node", d.pkg.name, host))
	case n.Action == Start:
		return onHost(consent.StartNode, consent.NoEffect, "start the node on "+host)
	case n.Action == Update:
		return onHost(consent.UpdateSettings, n.change.effect(), n.change.describe(host))
	case n.Action == Restart:
		return onHost(consent.RestartNode, consent.Restart, "restart the drained node on "+host)
	case n.Action == Repair:
		return onHost(consent.ReplaceFiles, consent.MayRestart, fmt.Sprintf("replace the files on %s, because %s", host, p.gatewayProblem()))
	}
	return nil
}

// updateHosts gives one host after the other its package and settings, and stops at the first that fails.
func (d *sshDriver) updateHosts(ctx context.Context, hosts []int) error {
	defer d.Observe(ctx)
	for n, i := range hosts {
		if err := d.updateHost(ctx, i); err != nil {
			if ctx.Err() != nil {
				d.Log("If %s has begun to drain, it finishes its update by itself.", d.File.Hosts[i])
			}
			d.Log("Stopped after %d of %d hosts. The next run continues here.", n, len(hosts))
			return err
		}
	}
	return nil
}

func (d *sshDriver) updateHost(ctx context.Context, i int) error {
	files, err := d.updateFiles(i)
	if err != nil {
		return err
	}
	archive, err := nodeupdate.Files(files).Archive()
	if err != nil {
		return err
	}
	if err := d.installPackageOn(ctx, i); err != nil {
		return err
	}
	_, err = d.ssh(ctx, i, d.asRoot("exec "+d.updateCommand()), archive)
	return err
}

// warnIfOneHostServes looks for a URL whose clients cannot move to another node.
func (d *sshDriver) warnIfOneHostServes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	u, _ := url.Parse(d.File.URL) // Load has checked it
	public, _ := net.DefaultResolver.LookupHost(ctx, u.Hostname())
	serving := d.File.HostsWhere(func(i int) bool {
		own, _ := net.DefaultResolver.LookupHost(ctx, spec.HostOf(d.File.Nodes()[i]))
		return slices.ContainsFunc(own, func(addr string) bool { return slices.Contains(public, addr) })
	})
	if len(serving) == 1 && len(d.File.Hosts) > 1 && d.File.TLS != nil {
		d.Log("warning: %s leads only to %s, so new calls fail while that node drains and restarts. Give the name every host's address.",
			u.Hostname(), d.File.Hosts[serving[0]])
	}
}
