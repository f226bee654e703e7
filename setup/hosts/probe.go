package hosts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/timecert"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	// ProbeTimeout limits a status request.
	ProbeTimeout = 5 * time.Second
	// WaitTimeout limits a wait for the cluster.
	WaitTimeout = time.Minute
)

// A Probe is one host's answer to a status request.
type Probe struct {
	Addr   string                  // of the gRPC API
	Status *cretov1.StatusResponse // nil if it did not answer

	configSum string
	err       error
}

// Answered reports whether the node runs, and this machine reaches it.
func (p Probe) Answered() bool { return p.err == nil }

// Leads reports whether the node is the leader.
func (p Probe) Leads() bool { return p.Answered() && p.Status.GetLeaderId() == p.Status.GetNodeId() }

// lacksPrices is no fault of the host: with two admins, a new tenant's prices wait for one of them.
func lacksPrices(g *cretov1.GatewayStatus) bool {
	return strings.HasPrefix(g.GetError(), gateway.NoPriceBook)
}

// gatewayProblem says why a running node cannot serve calls. It is empty if it can.
func (p Probe) gatewayProblem() string {
	if p.Answered() && len(p.Status.GetGateways()) == 0 {
		return "it runs no gateway"
	}
	for _, g := range p.Status.GetGateways() {
		if g.GetError() != "" && !lacksPrices(g) {
			return fmt.Sprintf("its %s gateway fails: %s", g.GetName(), g.GetError())
		}
	}
	return ""
}

// ClockUnsure reports whether the host's clock is too uncertain to certify time.
func (p Probe) ClockUnsure() bool {
	return p.Status.GetTime().GetOwnMaxErrorNs() > int64(timecert.MaxClockError)
}

// HasOtherCA reports whether the node runs, but with a CA that the recovery file does not have.
func (p Probe) HasOtherCA() bool {
	return !p.Answered() && strings.Contains(p.err.Error(), "signed by unknown authority") // gRPC keeps only the text
}

// ClientOptions returns the options that reach a node as the first admin, or with the operator's login.
func (s *Set) ClientOptions(addr string) creto.Options {
	return creto.Options{Addrs: []string{s.Driver.Address(addr)}, Source: s.Recovery.Source, Token: s.Recovery.Token, CAPEM: s.Recovery.TrustedCAs()}
}

// Observe asks every host for its status, and updates Probes.
func (s *Set) Observe(ctx context.Context) { s.Probes = s.Probe(ctx, s.File.GRPCAddrs()...) }

// Probe asks the nodes at these gRPC addresses for their status.
func (s *Set) Probe(ctx context.Context, addrs ...string) []Probe {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	probes := make([]Probe, len(addrs))
	var group sync.WaitGroup
	for i, addr := range addrs {
		group.Go(func() {
			p, options := &probes[i], s.ClientOptions(addr)
			p.Addr, options.Attempts = addr, 1
			var client *creto.Client
			if client, p.err = creto.Dial(ctx, options); p.err == nil {
				defer client.Close()
				var header metadata.MD
				p.Status, p.err = cretov1.NewClusterServiceClient(client).Status(ctx, &cretov1.StatusRequest{}, grpc.Header(&header))
				p.configSum = strings.Join(header.Get(datadir.ConfigSumHeader), "")
			}
		})
	}
	group.Wait()
	return probes
}

// FindLeader returns the leader among the probes, or else among the voters that they leave out, such
// as a host that is being replaced.
func (s *Set) FindLeader(ctx context.Context, probes []Probe) (Probe, bool) {
	if i := slices.IndexFunc(probes, Probe.Leads); i >= 0 {
		return probes[i], true
	}
	others := s.Recovery.VoterAddrs()
	for _, p := range probes {
		for _, m := range p.Status.GetMembers() {
			others = append(others, m.GetGrpcAddr())
		}
	}
	slices.Sort(others)
	others = slices.DeleteFunc(slices.Compact(others), func(addr string) bool {
		return addr == "" || slices.ContainsFunc(probes, func(p Probe) bool { return p.Addr == addr })
	})
	for _, p := range s.Probe(ctx, others...) {
		if p.Leads() {
			return p, true
		}
	}
	return Probe{}, false
}

func (p Probe) silence() string { return "does not answer: " + status.Convert(p.err).Message() }

// ExplainSilence logs why each silent host does not answer.
func (s *Set) ExplainSilence() {
	for i, p := range s.Probes {
		if !p.Answered() {
			s.Log("%s %s", s.File.Hosts[i], p.silence())
		}
	}
}

// Await repeats try for up to a minute, while it fails with an error for which temporary is true.
func (s *Set) Await(ctx context.Context, what string, temporary func(error) bool, try func() error) error {
	for start, said := time.Now(), false; ; said = true {
		err := try()
		if err == nil || !temporary(err) || time.Since(start) > WaitTimeout {
			return err
		}
		if !said {
			s.Log("Waiting for %s.", what)
		}
		if err := ctxtime.Sleep(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}
