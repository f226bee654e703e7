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

var errClockUnsure = errors.New("a host does not report its clock as synchronized, so the cluster cannot certify time; " + fixClocks)

// A probe is one host's answer to a status request.
type probe struct {
	status    *cretov1.StatusResponse
	configSum string
	err       error
}

func (p probe) answered() bool { return p.err == nil }

func (p probe) clockUnsure() bool {
	return p.status.GetTime().GetOwnMaxErrorNs() > int64(timecert.MaxClockError)
}

func (s *Setup) clientOptions(addr string) creto.Options {
	return creto.Options{Addrs: []string{s.release.reach(addr)}, Source: s.source, CAPEM: s.recovery.CACert}
}

// probe asks every host for its status.
func (s *Setup) probe(ctx context.Context) []probe {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probes := make([]probe, len(s.File.Hosts))
	var group sync.WaitGroup
	for i, n := range s.File.nodes() {
		group.Go(func() {
			p, options := &probes[i], s.clientOptions(n.GRPC)
			options.Attempts = 1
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

// awaitLeader waits until the cluster can create a strict tenant, and returns the leader's index.
func (s *Setup) awaitLeader(ctx context.Context, probes []probe) (leader int, err error) {
	err = s.await(ctx, "a leader and certified time", func(err error) bool { return !errors.Is(err, errClockUnsure) }, func() error {
		copy(probes, s.probe(ctx))
		leader = slices.IndexFunc(probes, func(p probe) bool { return p.answered() && p.status.GetLeaderId() == p.status.GetNodeId() })
		if leader < 0 {
			return errors.New("none of the hosts is the leader; start a majority of the nodes, and open ports 7400 and 7401 between them")
		}
		switch st := probes[leader].status; {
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

// saveTrust writes the cluster's public keys, and keeps the recovery file able to verify its backups.
func (s *Setup) saveTrust(ctx context.Context, client *creto.Client) error {
	answer, err := cretov1.NewLedgerServiceClient(client).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return err
	}
	now, err1 := verify.ParseTrust([]byte(answer.GetTrust()))
	saved, err2 := verify.ParseTrust([]byte(s.recovery.Trust))
	if err := errors.Join(err1, err2, durable.Replace(filepath.Join(s.dir, "trust.txt"), []byte(answer.GetTrust()), 0o644)); err != nil {
		return err
	}
	if now.Fingerprint() == saved.Fingerprint() {
		return nil
	}
	s.recovery.Trust = answer.GetTrust()
	return s.saveRecovery()
}
