package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/internal/nodeupdate"
)

// updateCommand runs on a host, with an archive of its settings as input.
func (s *Setup) updateCommand() string {
	command := "creto cluster update-node --dir " + hostDir
	if wait := s.File.Drain.wait(); wait != nodeupdate.DefaultWait {
		command += " --wait " + wait.String()
	}
	if delay := s.File.Drain.delay(); delay != nodeupdate.DefaultDelay {
		command += " --delay " + delay.String()
	}
	return command
}

// updateOrder puts first the nodes that serve nothing, and the leader last, which saves an election.
func updateOrder(hosts []int, probes []probe) []int {
	rank := func(p probe) int {
		switch {
		case p.silent(): // the others cannot restart without its vote
			return 0
		case p.status.GetDraining() || p.gatewayProblem() != "":
			return 1
		case p.leads():
			return 3
		}
		return 2
	}
	slices.SortStableFunc(hosts, func(a, b int) int { return cmp.Compare(rank(probes[a]), rank(probes[b])) })
	return hosts
}

// planUpdate says what host i needs, or returns "".
func (s *Setup) planUpdate(ctx context.Context, i int, p probe) (string, error) {
	files, err := s.settings(i)
	if err != nil {
		return "", err
	}
	if p.silent() {
		if _, err := s.ssh(ctx, i, "true", nil); errors.Is(err, ErrHostDown) {
			return "", nil // the other hosts can still reload, and the report names this one
		}
	}
	if err := s.checkPackageOn(ctx, i); err != nil {
		return "", err
	}
	switch host := s.File.Hosts[i]; {
	case s.pkg != nil && !s.pkg.runsOn(i, p):
		return fmt.Sprintf("install %s on %s, and restart its node", s.pkg.name, host), nil
	case p.silent():
		return "start the node on " + host, nil
	case p.configSum != files.sum():
		return "update the settings on " + host + ", with a drain and restart if a reload is not enough", nil
	case p.status.GetDraining():
		return "restart the drained node on " + host, nil
	case p.gatewayProblem() != "" && p.status.GetLeaderId() != "":
		return fmt.Sprintf("replace the files on %s, because %s", host, p.gatewayProblem()), nil
	}
	return "", nil
}

// updateHosts gives one host after the other its package and settings, and stops at the first that
// fails. It updates the probes. Without --ssh it does nothing, and the report prints the commands.
func (s *Setup) updateHosts(ctx context.Context, probes []probe, o *outcome) error {
	if !s.SSH {
		return nil
	}
	copy(probes, s.probe(ctx))
	var hosts []int
	var plan []string
	for _, i := range updateOrder(s.File.allHosts(), probes) {
		step, err := s.planUpdate(ctx, i, probes[i])
		if err != nil {
			return err
		}
		if step != "" {
			hosts, plan = append(hosts, i), append(plan, step)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	s.warnIfOneHostServes(ctx)
	if !o.restartsConfirmed {
		if err := s.confirm(plan, o); err != nil {
			return err
		}
	}
	defer func() { copy(probes, s.probe(ctx)) }()
	for n, i := range hosts {
		if err := s.updateHost(ctx, i); err != nil {
			if ctx.Err() != nil {
				s.Log("If %s has begun to drain, it finishes its update by itself.", s.File.Hosts[i])
			}
			s.Log("Stopped after %d of %d hosts. The next run continues here.", n, len(hosts))
			return err
		}
	}
	return nil
}

func (s *Setup) updateHost(ctx context.Context, i int) error {
	files, err := s.updateFiles(i)
	if err != nil {
		return err
	}
	archive, err := nodeupdate.Files(files).Archive()
	if err != nil {
		return err
	}
	if err := s.installPackageOn(ctx, i); err != nil {
		return err
	}
	const hasCommand = `creto cluster --help | grep -q update-node || fail "its version of Creto is too old for --ssh; upgrade it with --package FILE"`
	_, err = s.ssh(ctx, i, s.asRoot(hasCommand, "exec "+s.updateCommand()), archive)
	return err
}

// warnIfOneHostServes looks for a URL whose clients cannot move to another node.
func (s *Setup) warnIfOneHostServes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	u, _ := url.Parse(s.File.URL) // Load has checked it
	public, _ := net.DefaultResolver.LookupHost(ctx, u.Hostname())
	serving := s.File.hostsWhere(func(i int) bool {
		own, _ := net.DefaultResolver.LookupHost(ctx, hostOf(s.File.nodes()[i]))
		return slices.ContainsFunc(own, func(addr string) bool { return slices.Contains(public, addr) })
	})
	if len(serving) == 1 && len(s.File.Hosts) > 1 && s.File.TLS != nil {
		s.Log("warning: %s leads only to %s, so new calls fail while that node drains and restarts. Give the name every host's address.",
			u.Hostname(), s.File.Hosts[serving[0]])
	}
}

// removeCopies deletes the directories that were copied to running hosts by hand.
func (s *Setup) removeCopies(probes []probe) (err error) {
	for i, p := range probes {
		if p.answered() && !s.runsHere(i) {
			err = errors.Join(err, os.RemoveAll(s.nodeDir(i)))
		}
	}
	return err
}
