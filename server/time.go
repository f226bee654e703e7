package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
)

// certificateWait bounds how long a request waits for a new leader's first certificate.
const certificateWait = 2 * time.Second

// probeHeader marks a ReadIndex call that only checks for a leader, so that the cluster stays idle.
const probeHeader = "creto-probe"

// ObserveClock returns what this node says about its clock.
func (n *nodeService) ObserveClock(_ context.Context, req *cretov1.ObserveClockRequest) (*cretov1.ObserveClockResponse, error) {
	previous := nhi.Digest{}
	switch len(req.GetPrevious()) {
	case 0:
	case len(previous):
		previous = nhi.Digest(req.GetPrevious())
	default:
		return nil, refuse(KindInvalid, "hash of %d bytes", len(req.GetPrevious()))
	}
	statement, signature, err := n.s.time.Observe([16]byte(req.GetNonce()), previous)
	if err != nil {
		return nil, err
	}
	return &cretov1.ObserveClockResponse{Statement: statement, Signature: signature}, nil
}

// askClock has another voter's clock observed.
func (s *Server) askClock(ctx context.Context, voter nhi.ID, nonce [16]byte, previous nhi.Digest) (statement, signature []byte, err error) {
	cc, err := s.conns.to(voter)
	if err != nil {
		return nil, nil, err
	}
	resp, err := cretov1.NewNodeServiceClient(cc).ObserveClock(ctx, &cretov1.ObserveClockRequest{Nonce: nonce[:], Previous: previous[:]})
	return resp.GetStatement(), resp.GetSignature(), err
}

// openAnchors reads whom the configuration names as authorities.
func (s *Server) openAnchors() (*timekeeper.Anchors, error) {
	cfg := timekeeper.AnchorsConfig{
		Every: s.cfg.Time.AnchorEvery, Ledger: s.ledger, Logger: s.log, Leading: func() bool { return s.raft.Leading() },
		Record: func(ctx context.Context, b *ledger.AnchorBody) error { return s.act(ctx, ledger.KindAnchor, b) },
	}
	for _, a := range s.cfg.Time.Anchors {
		at, err := timekeeper.LoadAuthority(a.Name, a.URL, s.cfg.Path(a.Roots))
		if err != nil {
			return nil, err
		}
		cfg.Authorities = append(cfg.Authorities, at)
	}
	return timekeeper.NewAnchors(cfg), nil
}

// timedProposer is the proposer of the edge: a leader of an old state takes events once its term's time is certified.
type timedProposer struct {
	proposer
	time *timekeeper.Keeper
}

func (p timedProposer) Leading() bool { return p.proposer.Leading() && p.time.Settled() }

func (p timedProposer) Propose(data []byte) func(context.Context) (any, error) {
	if p.node.BelowReserve() && isUrgent(data) {
		p.time.FlushWith(p.proposeUrgent)
		return p.proposeUrgent(data)
	}
	p.time.Flush()
	return p.proposer.Propose(data)
}

// awaitCertificate gives a new leader time to replace an expired certificate, such as the one that an
// idle predecessor leaves.
func (s *Server) awaitCertificate(ctx context.Context) {
	settled := func() bool { return s.time.Settled() || s.raft.State().Role != "leader" }
	if settled() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, certificateWait)
	defer cancel()
	_ = poll(ctx, settled) // the caller proceeds without a certificate
}

// syncTime makes a leader commit the certificate that it has deferred. It precedes a linearizable
// read, which reports the ledger's time.
func (s *Server) syncTime(ctx context.Context) {
	s.awaitCertificate(ctx)
	s.time.Sync(ctx)
}

// clockStates is what a round found out about each voter's clock.
func clockStates(r *ledger.CertifyResult, voters []nhi.ID) []*cretov1.ClockState {
	if r == nil || !r.Certified && len(r.Faults) == 0 {
		return nil
	}
	var out []*cretov1.ClockState
	for _, id := range voters {
		state := "silent"
		if r.Certified && slices.Contains(r.Certificate.Members, id) {
			state = "agrees"
		}
		for _, f := range r.Faults {
			if f.Node == id {
				state = clockState(f.Err)
			}
		}
		leap := ""
		switch {
		case slices.Contains(r.LeapSteps, id):
			leap = datadir.LeapStep
		case slices.Contains(r.LeapSmears, id):
			leap = datadir.LeapSmear
		}
		out = append(out, &cretov1.ClockState{NodeId: id.String(), State: state, Leap: leap})
	}
	return out
}

func clockState(err error) string {
	switch {
	case errors.Is(err, ledger.ErrOutvoted):
		return "outvoted"
	case errors.Is(err, ledger.ErrClockStepped):
		return "stepped"
	case errors.Is(err, ledger.ErrClockUnsure):
		return "unsure"
	case errors.Is(err, ledger.ErrBadSignature):
		return suites.WrongKey
	}
	return "refused"
}

// timeStatus is what operators see of consensus time.
func (s *Server) timeStatus(snap *ledger.Snapshot) (*cretov1.TimeStatus, error) {
	q, err := snap.Quality()
	if err != nil {
		return nil, err
	}
	c, err := snap.Certificate()
	if err != nil {
		return nil, err
	}
	own, status := s.time.Read()
	out := &cretov1.TimeStatus{
		Quality: qualityText(q), OwnMaxErrorNs: int64(own.MaxError), OwnSynchronised: !own.Unsynchronised,
		OwnStepped: status&timecert.Stepped != 0,
	}
	taint, err := snap.Taint()
	if err != nil {
		return nil, err
	}
	if taint != nil {
		out.Taint = &cretov1.Taint{
			Index: taint.Index, SinceNs: taint.Since, Authority: taint.Body.Authority, StampNs: taint.Body.Stamp, AuthorityNs: taint.Body.Time,
			StampIsLate: taint.Body.Ahead,
		}
		if !taint.Cleared.IsZero() {
			out.Taint.ClearedBy = taint.Cleared.String()
		}
	}
	if c != nil {
		out.Certificate, out.LowNs, out.HighNs, out.CeilingNs, out.TakenNs, out.Term = c.Number, c.Low, c.High, c.Ceiling(), c.Taken, c.Term
	}
	ms, err := snap.Members()
	if err != nil {
		return nil, err
	}
	var voters []nhi.ID
	for _, m := range ms {
		if m.State == ledger.MemberVoter && m.Role == registry.RoleVoter {
			voters = append(voters, m.ID)
		}
	}
	out.Clocks = s.markWrongKey(snap, clockStates(s.time.Result(), voters))
	return out, nil
}
