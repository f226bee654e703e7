package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type maintenanceService struct {
	cretov1.UnsafeMaintenanceServiceServer
	backups atomic.Int32 // being written
	s       *Server
}

// Finalize raises the active level, after every voter has said that its binary knows the next one. A voter that does not answer
// cannot have said so. One that is replaced by an older binary afterwards stops at the command, and is told why.
func (m *maintenanceService) Finalize(ctx context.Context, req *cretov1.FinalizeRequest) (*cretov1.FinalizeResponse, error) {
	s := m.s
	if err := s.leads(); err != nil {
		return nil, err
	}
	var order []byte
	var level uint32
	if env := req.GetEnvelope(); env != nil {
		var err error
		if order, level, err = finalizeOrder(env); err != nil {
			return nil, err
		}
	}
	// One change of the cluster at a time: a node that gets a vote meanwhile would not be asked.
	s.memberChange.Lock()
	defer s.memberChange.Unlock()
	if err := s.barrier(ctx); err != nil {
		return nil, err
	}
	active, err := s.levelGate.active()
	if err != nil {
		return nil, err
	}
	voters, err := s.voterLevels(ctx)
	if err != nil {
		return nil, err
	}
	resp := &cretov1.FinalizeResponse{ActiveLevel: active, Voters: voters}
	if order == nil {
		return resp, nil
	}
	if level != active+1 {
		return nil, &Error{Kind: KindConflict, Message: fmt.Sprintf("feature level %d is active: cannot change to level %d", active, level), Hint: "feature levels increase one at a time and cannot be lowered"}
	}
	if err := checkVoterLevels(voters, level); err != nil {
		return nil, err
	}
	// The lock is held until it is decided, whether or not the caller waits.
	a, err := s.activate(context.WithoutCancel(ctx), level, order)
	if err != nil {
		return nil, err
	}
	resp.ActiveLevel, resp.Result = a.Active, whole(edge.Result{EventResult: a.Event})
	if a.Event.State == 0 {
		return nil, &Error{Kind: KindConflict, Message: fmt.Sprintf("feature level %d became active during the request", a.Active), Hint: "see cluster status"}
	}
	s.log.InfoContext(ctx, "active level", "level", a.Active, "outcome", a.Event.Outcome.String())
	return resp, nil
}

// activate commits an admin's order to raise the active level to the next one.
func (s *Server) activate(ctx context.Context, next uint32, order []byte) (ledger.ActivateResult, error) {
	r, err := s.propose(ctx, &ledger.Command{Type: ledger.CommandActivate, Time: s.now(), Active: next, Order: order})
	a, ok := r.(ledger.ActivateResult)
	if err == nil && !ok {
		err = fmt.Errorf("finalize: applying it gave %T", r)
	}
	return a, err
}

// checkVoterLevels refuses the next level unless every voter supports it.
func checkVoterLevels(voters []*cretov1.VoterLevel, level uint32) error {
	missing := unfit(voters, level)
	switch len(missing) {
	case 0:
		return nil
	case len(voters):
		nodes := "nodes"
		if slices.ContainsFunc(voters, func(v *cretov1.VoterLevel) bool { return v.GetError() != "" }) {
			nodes = "responding nodes"
		}
		return &Error{
			Kind: KindConflict, Message: fmt.Sprintf("the cluster is already at feature level %d, the highest that its %s support", level-1, nodes),
			Hint: "there is nothing to finalize until the nodes run a release with a higher level",
		}
	}
	return &Error{
		Kind: KindConflict, Message: fmt.Sprintf("not every voter supports level %d: %s", level, strings.Join(missing, "; ")),
		Hint: "upgrade and start those nodes, then retry",
	}
}

// finalizeOrder reads the one event. Whether its signature holds is decided where it is applied.
func finalizeOrder(env *cretov1.Envelope) (order []byte, level uint32, err error) {
	subs, err := submissions([]*cretov1.Envelope{env})
	if err != nil {
		return nil, 0, err
	}
	e := subs[0].Envelope
	if err := e.Check(); err != nil || len(e.Payloads) != 1 || len(subs[0].Addenda) > 0 {
		return nil, 0, refuse(KindInvalid, "expected an envelope with one event of kind %s", ledger.KindFinalize)
	}
	ev, err := nhi.DecodeEvent(e.Payloads[0])
	if err != nil || ev.Kind != ledger.KindFinalize {
		return nil, 0, refuse(KindInvalid, "expected an event of kind %s", ledger.KindFinalize)
	}
	body := new(ledger.FinalizeBody)
	if err := canon.Unmarshal(ev.Body, body); err != nil {
		return nil, 0, &Error{Kind: KindInvalid, Message: "body is malformed", Cause: err}
	}
	order, err = e.Encode()
	return order, body.Level, err
}

// voterLevels asks every voter which level its binary knows: those of the Raft configuration, and those that the log has promoted and that are about to be.
func (s *Server) voterLevels(ctx context.Context) ([]*cretov1.VoterLevel, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var out []*cretov1.VoterLevel
	for _, m := range s.raft.State().Servers {
		if m.Voter {
			out = append(out, &cretov1.VoterLevel{NodeId: m.ID})
		}
	}
	ms, err := members(s.ledger)
	if err != nil {
		return nil, err
	}
	for _, m := range ms {
		id := m.ID.String()
		if m.State == ledger.MemberVoter && m.Role == registry.RoleVoter && !slices.ContainsFunc(out, func(v *cretov1.VoterLevel) bool { return v.NodeId == id }) {
			out = append(out, &cretov1.VoterLevel{NodeId: id})
		}
	}
	var g errgroup.Group
	for _, v := range out {
		g.Go(func() error {
			if v.NodeId == s.identity.ID.String() {
				v.SupportedLevel, v.Version = s.opt.Level, s.opt.Version
				return nil
			}
			st, err := s.statusOf(ctx, v.NodeId)
			if err != nil {
				v.Error = "it does not answer"
				s.log.InfoContext(ctx, "voter was not asked for its level", "voter", v.NodeId, "err", err)
				return nil
			}
			v.SupportedLevel, v.Version = st.GetSupportedLevel(), st.GetVersion()
			return nil
		})
	}
	_ = g.Wait() // the functions return nil
	return out, nil
}

// levelAnswer is how long a voter is waited for.
const levelAnswer = time.Second

func (s *Server) statusOf(ctx context.Context, node string) (*cretov1.StatusResponse, error) {
	id, err := nhi.ParseID(node)
	if err != nil {
		return nil, err
	}
	cc, err := s.conns.to(id)
	if err != nil {
		return nil, err
	}
	cc.ResetConnectBackoff() // it has just been restarted, as a rule
	ctx, cancel := context.WithTimeout(ctx, levelAnswer)
	defer cancel()
	return cretov1.NewClusterServiceClient(cc).Status(ctx, &cretov1.StatusRequest{}, grpc.WaitForReady(true))
}

// unfit names the voters that have not said that they know a level.
func unfit(voters []*cretov1.VoterLevel, level uint32) []string {
	var out []string
	for _, v := range voters {
		switch {
		case v.GetError() != "":
			out = append(out, fmt.Sprintf("node %s: %s", v.GetNodeId(), v.GetError()))
		case v.GetSupportedLevel() < level:
			out = append(out, fmt.Sprintf("node %s knows level %d", v.GetNodeId(), v.GetSupportedLevel()))
		}
	}
	return out
}
