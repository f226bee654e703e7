package sandboxapi

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// recheckInterval is how soon a node hears of a timeout or of an expired delegation.
	recheckInterval = 500 * time.Millisecond
	// resendInterval corrects a node that last heard from a server that has since failed.
	resendInterval = 5 * time.Second
	// freeEgressWindow applies to a session that no quota or budget counts.
	freeEgressWindow = 64 << 20
)

var errNotNode = status.Error(codes.Unauthenticated, "the client certificate is not a sandbox node's SVID")

// OfferSandboxes commits a node's registration. A node can use EventService only after that.
func (s *Service) OfferSandboxes(ctx context.Context, req *cretov1.OfferSandboxesRequest) (*cretov1.OfferSandboxesResponse, error) {
	node, ok := s.cfg.Peer(ctx)
	if !ok {
		return nil, errNotNode
	}
	payloads := req.GetEnvelope().GetPayloads()
	if len(payloads) != 1 {
		return nil, status.Error(codes.InvalidArgument, "the envelope must hold one event")
	}
	if ev, err := nhi.DecodeEvent(payloads[0]); err != nil || ev.Kind != kind.Offer || ev.Agent != node {
		return nil, status.Error(codes.InvalidArgument, "the event must be the node's own "+kind.Offer)
	}
	resp, err := s.cfg.Submit(ctx, &cretov1.SubmitRequest{Tenant: req.GetTenant(), Envelopes: []*cretov1.Envelope{req.GetEnvelope()}})
	if err != nil {
		return nil, err
	}
	return new(cretov1.OfferSandboxesResponse), resultError(kind.Offer, resp.GetResults()[0])
}

// Attach serves one node's stream.
func (s *Service) Attach(stream cretov1.SandboxNodeService_AttachServer) error {
	node, ok := s.cfg.Peer(stream.Context())
	if !ok {
		return errNotNode
	}
	hello, err := stream.Recv()
	if err != nil {
		return err
	}
	if len(hello.GetTenant()) != len(nhi.ID{}) || nhi.ID(hello.GetTenant()).IsZero() {
		return status.Error(codes.InvalidArgument, "the first message must name a tenant")
	}
	key := nodeKey{nhi.ID(hello.GetTenant()), node}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	a := s.attach(key, ctx.Done())
	defer s.detach(key, a)

	// Both goroutines end when this method returns. Only this one sends.
	states := make(chan *cretov1.NodeState)
	go func() { cancel(s.watch(ctx, key, states)) }()
	go func() { cancel(a.receive(stream)) }()
	for {
		m := new(cretov1.AttachResponse)
		select {
		case state := <-states:
			m.Message = &cretov1.AttachResponse_State{State: state}
		case call := <-a.calls:
			m.Message = &cretov1.AttachResponse_Call{Call: call}
		case <-ctx.Done():
			if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
		if err := stream.Send(m); err != nil {
			return err
		}
	}
}

// watch sends a node's state whenever it changes. It reads this server's own state: the node's
// leases protect against a server that is cut off.
func (s *Service) watch(ctx context.Context, key nodeKey, out chan<- *cretov1.NodeState) error {
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	var last *cretov1.NodeState
	var sent time.Time
	for {
		changed, began := s.cfg.Approvals.Reads.Changed(ctx, key.tenant), time.Now()
		var next *cretov1.NodeState
		var size uint64
		err := s.read(ctx, key.tenant, stale, func(st *state) (err error) {
			size = st.NextIndex()
			next, err = s.nodeState(st, key.node)
			return err
		})
		if err != nil {
			return err
		}
		if last == nil || !proto.Equal(last, next) || began.Sub(sent) >= resendInterval {
			last, sent = proto.CloneOf(next), began
			next.LogSize = size
			select {
			case out <- next:
			case <-ctx.Done():
				return ctx.Err()
			}
		} else {
			// On a busy cluster most changes concern others. This keeps the loop to a fraction of a core.
			time.Sleep(min(4*time.Since(began), 20*time.Millisecond))
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Service) nodeState(st *state, node nhi.ID) (*cretov1.NodeState, error) {
	nodes := sandbox.Nodes(st)
	out := &cretov1.NodeState{Registered: slices.ContainsFunc(nodes, func(n sandbox.NodeInfo) bool { return n.ID == node && !n.Lost })}
	out.FeatureLevel = st.Active()
	for _, t := range sandbox.Templates(st) {
		out.Templates = append(out.Templates, &cretov1.NodeTemplate{
			Body: canon.MustMarshal(&t.Body), Warm: uint32(sandbox.WarmShare(nodes, node, &t.Body)),
		})
	}
	for _, i := range sandbox.Running(st, node) {
		if i.Session == nil {
			continue
		}
		a := &cretov1.SandboxAssignment{
			Claim: i.Claim, Assignment: i.Assignment().Encode(), Bound: i.Session.Receipt != 0, EgressWindow: freeEgressWindow,
			Stop: string(s.cfg.Sandbox.MustEnd(st, i.Claim, s.cfg.Now())),
		}
		if len(i.Leases) > 0 {
			a.EgressWindow = kind.DepositEgress
		}
		if a.Stop == "" {
			if err := addPolicyFacts(st, i, a); err != nil {
				return nil, err
			}
			if i.Session.Run && s.losesLogin(st, i) {
				a.Stop = string(kind.EndIdle) // the node first pushes the run's work, for which it needs the facts
			}
		}
		out.Sandboxes = append(out.Sandboxes, a)
	}
	if len(out.Sandboxes) > 0 {
		policy := oversight.CurrentPolicy(st)
		if policy.Epoch == 0 {
			policy.Bundle = authz.DefaultBundle()
		}
		// The view's memory ends with the read.
		out.PolicyEpoch, out.HardPolicies, out.SoftPolicies = policy.Epoch, slices.Clone(policy.Bundle.Hard), slices.Clone(policy.Bundle.Soft)
	}
	return out, nil
}

// losesLogin reports whether a run is about to end with its person's login. If its command were
// there, it would have ended the run by now.
func (s *Service) losesLogin(st *state, i *sandbox.Info) bool {
	if i.Link.IsZero() {
		return false
	}
	chain, err := registry.ResolveChain(ledger.RegistryView(st), i.Link, st.NextIndex())
	return err == nil && s.cfg.RevocationIsNear(st, chain, s.cfg.Now())
}

func addPolicyFacts(st *state, i *sandbox.Info, a *cretov1.SandboxAssignment) error {
	rv, index := ledger.RegistryView(st), st.NextIndex()
	who, err := registry.ResolveIdentity(rv, i.Agent, index)
	if err != nil {
		return err
	}
	a.PrincipalType = map[registry.Type]string{registry.Agent: authz.TypeAgent, registry.Human: authz.TypeHuman, registry.Service: authz.TypeService}[who.Type]
	var chain *registry.Chain
	if !i.Link.IsZero() {
		if chain, err = registry.ResolveChain(rv, i.Link, index); err != nil {
			return err
		}
	}
	a.Groups = oversight.CallerTeam(st, chain, i.Account, meter.Ancestors).Groups()
	if i.Session.Run {
		a.Groups = append(a.Groups, authz.GroupSandbox)
	}
	if chain == nil {
		return nil
	}
	a.ChainDepth, a.Purpose, a.Oversight = uint32(chain.Depth), chain.Purpose.Label, chain.Oversight
	if chain.RootType == registry.Human {
		a.RootHuman = chain.Root.String()
	}
	for _, digest := range chain.Guards {
		text, err := registry.ResolveGuard(rv, digest, index)
		if err != nil {
			return err
		}
		a.Guards = append(a.Guards, text)
	}
	return nil
}
