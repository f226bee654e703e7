package hosts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// gatewayTimeout is how long a gateway may take to start after its node or its tenant.
const gatewayTimeout = 20 * time.Second

// Action is what a host must do to match the file.
type Action int

// If several actions apply, a host needs the first, which includes the later ones.
const (
	None    Action = iota
	Start          // its node does not answer
	Update         // its node runs with other settings
	Restart        // its node is drained
	Repair         // a gateway fails, and a missing or damaged file can be the cause
)

// Health says whether a host serves calls.
type Health int

// The values of Health.
const (
	Serving  Health = iota
	Unpriced        // its gateway waits for the tenant's prices
	Down
)

// Need is what setup has concluded about one host. Plans, printed commands and the report all follow
// from it.
type Need struct {
	Host   int
	Action Action
	Health Health
	Why    string // a sentence about Health, unless it is Serving
	change change // of an Update
}

// Needs returns the need of each host, as of the last Observe.
func (s *Set) Needs() (needs []Need, _ error) {
	for i, p := range s.Probes {
		files, err := s.settings(i)
		if err != nil {
			return nil, err
		}
		n := needOf(s.File.Hosts[i], p, files.sum())
		n.Host = i
		if n.Action == Update {
			if n.change, err = s.compare(i, p); err != nil {
				return nil, err
			}
		}
		needs = append(needs, n)
	}
	return needs, nil
}

// needOf judges a probe. sum is what the node reports once it has the file's settings.
func needOf(host string, p Probe, sum string) (n Need) {
	switch problem := p.gatewayProblem(); {
	case !p.Answered():
		return Need{Action: Start, Health: Down, Why: host + " " + p.silence()}
	case p.Status.GetDraining():
		n = Need{Action: Restart, Health: Down, Why: host + " is drained, so it refuses hooks and API calls"}
	case problem != "":
		n = Need{Health: Down, Why: host + " serves no calls: " + problem}
		if p.Status.GetLeaderId() != "" && !slices.ContainsFunc(p.Status.GetGateways(), lacksTenant) {
			n.Action = Repair
		}
	case slices.ContainsFunc(p.Status.GetGateways(), lacksPrices):
		n = Need{Health: Unpriced, Why: fmt.Sprintf("The gateway on %s has no prices yet.", host)}
	}
	if p.configSum != sum {
		n.Action = Update
	}
	return n
}

func lacksTenant(g *cretov1.GatewayStatus) bool { return g.GetError() == doctor.NoTenant }

// Outdated reports whether a host answers with other settings than the file's, as of the last Observe.
func (s *Set) Outdated() bool {
	needs, _ := s.Needs() // the hosts' plan reports an error
	return slices.ContainsFunc(needs, func(n Need) bool { return n.Action == Update })
}

// Drained returns the hosts whose nodes are drained.
func (s *Set) Drained() (hosts []string) {
	for i, p := range s.Probes {
		if p.Status.GetDraining() {
			hosts = append(hosts, s.File.Hosts[i])
		}
	}
	return hosts
}

// CheckSettings fails if the nodes would refuse the file's settings.
func (s *Set) CheckSettings() error {
	_, err := s.settings(0)
	return err
}

// updateOrder returns the needs with one of the actions. It puts first the nodes that serve nothing,
// and the leader last, which saves an election.
func (s *Set) updateOrder(needs []Need, actions ...Action) []Need {
	rank := func(n Need) int {
		switch {
		case n.Action == Start: // the others cannot restart without its vote
			return 0
		case n.Health == Down:
			return 1
		case s.Probes[n.Host].Leads():
			return 3
		}
		return 2
	}
	needs = slices.DeleteFunc(slices.Clone(needs), func(n Need) bool { return !slices.Contains(actions, n.Action) })
	slices.SortStableFunc(needs, func(a, b Need) int { return cmp.Compare(rank(a), rank(b)) })
	return needs
}

// AwaitGateways gives the gateways of the running nodes time to start, and optionally to get their
// prices. It updates Probes. A run waits only once for a fault that lasts.
func (s *Set) AwaitGateways(ctx context.Context, prices bool) error {
	fault := func(p Probe) string { return p.Addr + " " + p.gatewayProblem() }
	starting := func(p Probe) bool {
		if p.Status.GetDraining() {
			return false
		}
		return p.gatewayProblem() != "" && !s.lasting[fault(p)] || prices && slices.ContainsFunc(p.Status.GetGateways(), lacksPrices)
	}
	start := time.Now()
	for i := range s.Probes {
		for starting(s.Probes[i]) {
			if time.Since(start) > gatewayTimeout {
				s.lasting[fault(s.Probes[i])] = true
				break
			}
			if err := ctxtime.Sleep(ctx, 250*time.Millisecond); err != nil {
				return err
			}
			s.Probes[i] = s.Probe(ctx, s.Probes[i].Addr)[0]
		}
	}
	return nil
}
