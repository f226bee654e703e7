package hosts

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/setup/spec"
)

// printed is the driver that prints the commands for each host.
type printed struct {
	manual
	direct
}

func (*printed) Close() error { return nil }

func (d *printed) ExplainStart(hosts []int) {
	d.Print("Start the nodes, then run `creto setup %s` again:", d.Quote(d.File.Path))
	for _, i := range hosts {
		n, dir := d.File.Nodes()[i], d.Quote(d.NodeDir(i))
		switch {
		case spec.OnThisMachine(n):
			d.Print("  creto server --dir %s", dir)
		case d.HasDir(i): // -k never replaces the files of a node that has run
			d.Print("  tar -c -C %s . | ssh %s 'sudo -u creto tar -xk -C /var/lib/creto && sudo systemctl enable --now creto'", dir, spec.HostOf(n))
		default:
			d.Print("  ssh %s sudo systemctl start creto", spec.HostOf(n))
		}
	}
	if slices.ContainsFunc(hosts, func(i int) bool { return d.HasDir(i) && !spec.OnThisMachine(d.File.Nodes()[i]) }) {
		d.Log("Those directories have unencrypted keys. Delete them once the hosts run. With --ssh, setup does all of this.")
	}
}

func (d *printed) ExplainStopped() error {
	unsure, err := d.ExplainFirstStart()
	if err != nil {
		return err
	}
	return cmp.Or(d.printCommands(unsure, "If a host got its node before you edited the file, run this instead:"), ErrNotRunning)
}

func (d *printed) PlanUpdates(_ context.Context, needs []Need) (plan Plan, _ error) {
	for _, n := range d.updateOrder(needs, Update) {
		n.change.restart = n.change.restart || d.runsHere(n.Host) || !d.canReload()
		plan.ToDo = append(plan.ToDo, n.change.describe(d.File.Hosts[n.Host]))
	}
	return plan, nil
}

func (d *printed) Finish(needs []Need) (bool, error) {
	stale := d.updateOrder(needs, Update)
	err := errors.Join(
		d.printCommands(d.updateOrder(needs, Restart), "These nodes are drained. Once their maintenance is over, restart one at a time:"),
		d.printCommands(d.updateOrder(needs, Repair), "If a gateway fails for a missing or damaged file, this replaces its files:"),
		d.printCommands(stale, "These nodes run with other settings. Update one at a time, and stop if one fails:"))
	d.noteCopies()
	return len(stale) > 0, err
}

// canReload reports whether `creto cluster update-node` works on the hosts.
func (d *printed) canReload() bool {
	return d.File.Node.Listen.Admin != "off"
}

// printCommands prints a command for each need, and writes the directories that those copy.
func (d *printed) printCommands(needs []Need, heading string) error {
	if len(needs) == 0 {
		return nil
	}
	d.Print("%s", heading)
	wroteKeys := false
	for _, n := range needs {
		i, host := n.Host, spec.HostOf(d.File.Nodes()[n.Host])
		switch {
		case d.runsHere(i):
			d.Print("  restart `creto server --dir %s`", d.Quote(d.NodeDir(i)))
			continue
		case n.Action == Restart:
			d.Print("  ssh %s sudo systemctl restart creto", host)
			continue
		}
		if err := d.CompleteNode(i, d.updateDir(i)); err != nil {
			return err
		}
		wroteKeys = true
		command := "sudo " + d.updateCommand()
		if !d.canReload() {
			command = "'sudo -u creto tar -x -C /var/lib/creto && sudo systemctl restart creto'   # does not drain or wait"
		}
		d.Print("  tar -c -C %s . | ssh %s %s", d.Quote(d.updateDir(i)), host, command)
	}
	if wroteKeys {
		d.Log("Those directories have unencrypted keys. Run setup again afterward, which deletes them.")
	}
	return nil
}
