package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/finalize"
	"github.com/creto-systems/creto/setup/hosts"
)

// upgrade raises the cluster's feature level.
type upgrade struct{ *cluster }

// featureLevels returns the cluster's active level, and the level that each host supports. A host that
// does not answer supports 0.
func featureLevels(probes []hosts.Probe) (active uint32, supported []uint32) {
	for _, p := range probes {
		active, supported = max(active, p.Status.GetActiveLevel()), append(supported, p.Status.GetSupportedLevel())
	}
	return active, supported
}

// olderHosts lists the hosts that answer, and whose release is older than this one.
func olderHosts(names []string, probes []hosts.Probe) string {
	var older []string
	for i, p := range probes {
		if n := p.Status.GetSupportedLevel(); n != 0 && n < level.Supported {
			older = append(older, names[i])
		}
	}
	return strings.Join(older, ", ")
}

// checkReleases keeps setup from reporting a match for hosts that read its files with other defaults.
func (s *Setup) checkReleases() []finding {
	older := olderHosts(s.File.Hosts, s.hosts.Probes)
	if older == "" {
		return nil
	}
	s.Print("These hosts run an earlier release than this creto, and can have other defaults: %s. Upgrade and restart them.", older)
	return []finding{{kind: unchecked}}
}

// finalize raises the feature level if every host supports a higher one and the user agrees. It
// reports whether it did.
func (s upgrade) finalize(ctx context.Context) (bool, error) {
	active, supported := featureLevels(s.hosts.Probes)
	target := slices.Min(supported)
	if target <= active {
		if older := olderHosts(s.File.Hosts, s.hosts.Probes); s.Finalize && older != "" {
			return false, fmt.Errorf("nothing was finalized, because these hosts run an earlier release than this creto: %s; upgrade and restart them first", older)
		}
		if s.Finalize && slices.Max(supported) > active {
			return false, fmt.Errorf("cannot finalize, because %s is down or runs the previous version", s.File.Hosts[slices.Index(supported, target)])
		}
		return false, nil
	}
	if unconfirmed, err := login(s).levelToConfirm(ctx); unconfirmed != 0 || err != nil { // the tenant's plan asks for that
		return false, err
	}
	s.Log("Every host supports feature level %d, and the cluster is at level %d. Finalizing turns on the new features.", target, active)
	s.Log("It cannot be undone: the previous version can then no longer run a node, or restore a later backup.")
	if active < level.AmountUnits && target >= level.AmountUnits {
		s.Log("Upgrade your programs first: the nodes then refuse costs and scaled amounts without a unit, which the SDKs of 0.8 send.")
	}
	if s.Finalize {
		if err := s.confirmLevel(target); err != nil {
			return false, err
		}
	} else if s.Package == "" || !s.recovery.HasKeys() || !s.Offer("Finalize the upgrade now?") {
		s.Print("The upgrade is not finalized. When you no longer need to roll back, run `creto setup %s --finalize`.", s.Quote(s.File.Path))
		return false, nil
	}
	s.changes++
	return true, s.raiseLevel(ctx, target)
}

// reachServedLevel finalizes a cluster below [level.MinServed], or refuses it. Setup cannot read such
// a cluster's tenant, and a host that it upgraded would stop serving.
func (s upgrade) reachServedLevel(ctx context.Context) error {
	if active, _ := featureLevels(s.hosts.Probes); !needsFinalizing(active) {
		return nil
	}
	s.hosts.Observe(ctx)
	active, supported := featureLevels(s.hosts.Probes)
	if !needsFinalizing(active) {
		return nil
	}
	if i := slices.IndexFunc(s.hosts.Probes, func(p hosts.Probe) bool { return !p.Answered() }); i >= 0 {
		return fmt.Errorf("%w: the cluster is at feature level %d and must be finalized, for which %s must run", hosts.ErrDown, active, s.File.Hosts[i])
	}
	oldest := slices.Min(supported)
	switch {
	case oldest < level.MinServed:
		return fmt.Errorf("the cluster is at feature level %d, where this version serves no clients, and %s cannot be finalized to level %d; "+
			"first upgrade to release 0.8 and finalize", active, s.File.Hosts[slices.Index(supported, oldest)], level.MinServed)
	case !s.Finalize:
		return fmt.Errorf("the cluster is at feature level %d, where this version serves no clients; first run `creto setup %s --finalize`",
			active, s.Quote(s.File.Path))
	}
	s.Log("The cluster is at feature level %d, and this version serves clients from level %d. Finalizing cannot be undone.", active, level.MinServed)
	if err := s.confirmLevel(level.MinServed); err != nil {
		return err
	}
	return s.raiseLevel(ctx, level.MinServed)
}

// needsFinalizing is false for 0, which a node reports until it has applied the genesis.
func needsFinalizing(active uint32) bool { return active != 0 && active < level.MinServed }

func (s upgrade) confirmLevel(target uint32) error {
	id := consent.ID{Verb: consent.Finalize, Object: fmt.Sprint(target)}
	return s.confirm(id.Describe("finalize feature level %d", target))
}

func (s upgrade) raiseLevel(ctx context.Context, target uint32) error {
	err := s.atLeader(ctx, "a leader", func(l *leaderConn) error {
		if !s.recovery.HasKeys() {
			return login(s).raiseLevel(ctx, l, target)
		}
		_, err := finalize.Raise(ctx, l.client, l.admin, l.Status.GetActiveLevel(), target)
		return err
	})
	if err != nil {
		return fmt.Errorf("finalize feature level %d: %w", target, err)
	}
	s.hosts.Observe(ctx)
	s.Log("The cluster is at feature level %d.", target)
	return nil
}
