package setup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/inference"
	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/internal/lib/durable"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	probeTimeout = 5 * time.Second
	waitTimeout  = time.Minute
	fixClocks    = "synchronize the hosts' clocks, or state their error with node: {time: {max_error: 100ms}}"
)

// ErrNotRunning means that no node answers.
var ErrNotRunning = errors.New("no node answers, so the cluster was not changed")

// ErrHostDown means that a host does not answer, or that its gateway cannot serve calls.
var ErrHostDown = errors.New("a host is down")

var errNoLeader = errors.New("none of the hosts is the leader; start a majority of the nodes, and open ports 7400 and 7401 between them")

var errClockUnsure = errors.New("a host does not report its clock as synchronized, so the cluster cannot certify time; " + fixClocks)

// A probe is one host's answer to a status request.
type probe struct {
	addr      string // of the gRPC API
	status    *cretov1.StatusResponse
	configSum string
	err       error
}

func (p probe) answered() bool { return p.err == nil }
func (p probe) silent() bool   { return p.err != nil }
func (p probe) leads() bool    { return p.answered() && p.status.GetLeaderId() == p.status.GetNodeId() }

func (p probe) reportsGateways() bool { return p.status.GetSupportedLevel() >= level.V6 }
func (p probe) runsRelease5() bool    { return p.answered() && p.status.GetReload() == nil }

// lacksPrices is no fault of the host: with two admins, a new tenant's prices wait for one of them.
func lacksPrices(g *cretov1.GatewayStatus) bool {
	return strings.HasPrefix(g.GetError(), inference.NoPriceBook)
}

// gatewayProblem says why a running node cannot serve calls. It is empty if it can, or does not say.
func (p probe) gatewayProblem() string {
	if p.reportsGateways() && len(p.status.GetGateways()) == 0 {
		return "it runs no gateway"
	}
	for _, g := range p.status.GetGateways() {
		if g.GetError() != "" && !lacksPrices(g) {
			return fmt.Sprintf("its %s gateway fails: %s", g.GetName(), g.GetError())
		}
	}
	return ""
}

func (p probe) clockUnsure() bool {
	return p.status.GetTime().GetOwnMaxErrorNs() > int64(timecert.MaxClockError)
}

func (s *Setup) clientOptions(addr string) creto.Options {
	return creto.Options{Addrs: []string{s.release.reach(addr)}, Source: s.source, CAPEM: s.recovery.trustedCAs()}
}

// probe asks every host for its status.
func (s *Setup) probe(ctx context.Context) []probe { return s.probeAll(ctx, s.File.grpcAddrs()...) }

func (s *Setup) probeAll(ctx context.Context, addrs ...string) []probe {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probes := make([]probe, len(addrs))
	var group sync.WaitGroup
	for i, addr := range addrs {
		group.Go(func() {
			p, options := &probes[i], s.clientOptions(addr)
			p.addr, options.Attempts = addr, 1
			var client *creto.Client
			if client, p.err = creto.Dial(ctx, options); p.err == nil {
				defer client.Close()
				var header metadata.MD
				p.status, p.err = cretov1.NewClusterServiceClient(client).Status(ctx, &cretov1.StatusRequest{}, grpc.Header(&header))
				p.configSum = strings.Join(header.Get(datadir.ConfigSumHeader), "")
			}
		})
	}
	group.Wait()
	return probes
}

// findLeader returns the leader among the probes, or else among the voters that they leave out, such
// as a host that is being replaced.
func (s *Setup) findLeader(ctx context.Context, probes []probe) (probe, bool) {
	if i := slices.IndexFunc(probes, probe.leads); i >= 0 {
		return probes[i], true
	}
	others := s.recovery.voters()
	for _, p := range probes {
		for _, m := range p.status.GetMembers() {
			others = append(others, m.GetGrpcAddr())
		}
	}
	slices.Sort(others)
	others = slices.DeleteFunc(slices.Compact(others), func(addr string) bool {
		return addr == "" || slices.ContainsFunc(probes, func(p probe) bool { return p.addr == addr })
	})
	for _, p := range s.probeAll(ctx, others...) {
		if p.leads() {
			return p, true
		}
	}
	return probe{}, false
}

// hasOtherCA reports whether the node runs, but with a CA that the recovery file does not have.
func (p probe) hasOtherCA() bool {
	return p.silent() && strings.Contains(p.err.Error(), "signed by unknown authority") // gRPC keeps only the text
}

func (s *Setup) explainSilence(probes []probe) {
	for i, p := range probes {
		if !p.answered() {
			s.Log("%s does not answer: %s", s.File.Hosts[i], status.Convert(p.err).Message())
		}
	}
}

// await repeats try for up to a minute, while it fails with an error for which temporary is true.
func (s *Setup) await(ctx context.Context, what string, temporary func(error) bool, try func() error) error {
	for start, said := time.Now(), false; ; said = true {
		err := try()
		if err == nil || !temporary(err) || time.Since(start) > waitTimeout {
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

// awaitLeader waits until the cluster can create a strict tenant. It updates the probes.
func (s *Setup) awaitLeader(ctx context.Context, probes []probe) (leader probe, err error) {
	err = s.await(ctx, "a leader and certified time", func(err error) bool { return !errors.Is(err, errClockUnsure) }, func() error {
		copy(probes, s.probe(ctx))
		var found bool
		leader, found = s.findLeader(ctx, probes)
		switch st := leader.status; {
		case !found:
			return errNoLeader
		case st.GetActiveLevel() < level.V5:
			return fmt.Errorf("the cluster is at feature level %d; install this version of Creto on every host", st.GetActiveLevel())
		case st.GetTimeQuality() != "GOOD" && len(probes) > 1 && slices.ContainsFunc(probes, probe.clockUnsure):
			return errClockUnsure
		case st.GetTimeQuality() != "GOOD" && st.GetTimeQuality() != "SINGLE":
			return fmt.Errorf("the hosts do not agree on the time (its quality is %s); %s", st.GetTimeQuality(), fixClocks)
		}
		return nil
	})
	return leader, err
}

func (s *Setup) trustFile() string { return filepath.Join(s.dir, "trust.txt") }

// saveTrust writes the cluster's public keys, and keeps them and the voters' addresses in the recovery file.
func (s *Setup) saveTrust(ctx context.Context, leader probe) error {
	client, err := creto.Dial(ctx, s.clientOptions(leader.addr))
	if err != nil {
		return err
	}
	defer client.Close()
	answer, err := cretov1.NewLedgerServiceClient(client).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return err
	}
	now, err1 := verify.ParseTrust([]byte(answer.GetTrust()))
	saved, err2 := verify.ParseTrust([]byte(s.recovery.Trust))
	if err := errors.Join(err1, err2, durable.Replace(s.trustFile(), []byte(answer.GetTrust()), 0o644)); err != nil {
		return err
	}
	if now.Fingerprint() == saved.Fingerprint() {
		return nil
	}
	s.recovery.Trust, s.recovery.Voters = answer.GetTrust(), nil
	for _, m := range leader.status.GetMembers() {
		if m.GetVoter() && m.GetGrpcAddr() != "" {
			s.recovery.Voters = append(s.recovery.Voters, m.GetGrpcAddr())
		}
	}
	return s.saveRecovery()
}
