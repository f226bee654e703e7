package creto

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Question is an approval request as its agent signed it, checked by CheckApproval: what a human is asked, and what the human's
// vote signs.
type Question struct {
	// Approval is what the API shows. What was asked and who decides is checked; where the request stands (state, votes, the
	// step that is asked) is the server's word, and the ledger holds every vote against it again.
	Approval *cretov1.Approval
	Event    *nhi.Event
	Body     *kind.RequestBody
	Key      *nhi.PublicKey // that signed the event
	// Statement was put together here, from the event and from what Approval shows.
	Statement     kind.RequestStatement
	ActionDigest  nhi.Digest
	RequestDigest nhi.Digest // of Statement: nothing but exactly this can be approved by a vote that names it

	// Arguments is the JSON object that the action runs with: its parameters, or its erasable
	// arguments after a check against the signed digest. It is nil if they were erased. If
	// Detail.ArgumentsMasked is set, erasable arguments are an unchecked copy with masks.
	Arguments json.RawMessage

	// Node is the node that signed the event for the agent's token. It is zero if the agent signed
	// with its own key. Only that node vouches that the request came from the agent.
	Node nhi.ID
	// Detail has the names, texts and comments. Of these, only the agent's comments are checked.
	Detail *cretov1.ApprovalDetail
	// Revision identifies the agent's comments and the restores in Detail. It is zero if there are none.
	Revision nhi.Digest
	// CommentsUnchecked is set if the caller's role cannot read addenda, so that Revision comes from
	// the server.
	CommentsUnchecked bool

	// EarlyEscalations are the steps that ended before their timeout, as the log explains them.
	EarlyEscalations []EarlyEscalation
	// EscalationsUnchecked is set if a step ended early and its cause was pruned, or the caller's
	// role cannot read it. The deadlines then come from the server.
	EscalationsUnchecked bool
}

// Vote returns the body of a vote on the question.
func (q *Question) Vote(choice kind.Choice) kind.VoteBody {
	return kind.VoteBody{Request: q.Statement.Request, Choice: choice, ActionDigest: q.ActionDigest, RequestDigest: q.RequestDigest}
}

// MismatchError means that a node shows something else than what the agent signed, or than what votes would be about. Nothing
// that it says about the request can be relied on.
type MismatchError struct {
	Request uint64
	Field   string // what differs: "parameters", "reserve", "signature", …
	Err     error  // may be nil
}

// Error names the field.
func (e *MismatchError) Error() string {
	s := fmt.Sprintf("request %d: the %s that the server shows is not what the agent signed", e.Request, e.Field)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the cause, if there is one.
func (e *MismatchError) Unwrap() error { return e.Err }

// Hint says what to do.
func (e *MismatchError) Hint() string {
	return "do not approve or deny this request; keep this output and contact the cluster operator"
}

// CheckApproval fetches a request and everything that it takes to verify it: the agent's event, its signature, and the key that
// the registry has for the agent. It holds each thing that Approval shows about the question against what was signed, and
// computes what a vote signs from what is shown, never from a digest that the server names. Differences are
// *MismatchError. A request made with a token is checked against the signing node's key; see Question.Node.
// The error for a request in a format of a newer release matches [verify.ErrNewerVersion].
func (a *Agent) CheckApproval(ctx context.Context, request uint64) (*Question, error) {
	if a.c.Client == nil {
		return nil, errors.New("check approval: no client")
	}
	return CheckApproval(ctx, a.c.Client, a.c.LedgerID, a.c.Tenant, request)
}

// approvalChecker reads what CheckApproval needs.
type approvalChecker struct {
	conn   grpc.ClientConnInterface
	ledger nhi.Digest
	tenant nhi.ID
}

// CheckApproval is Agent.CheckApproval for a caller without a signing key.
func CheckApproval(ctx context.Context, conn grpc.ClientConnInterface, ledger nhi.Digest, tenant nhi.ID, request uint64) (*Question, error) {
	c := &approvalChecker{conn: conn, ledger: ledger, tenant: tenant}
	described, err := DescribeApproval(ctx, conn, tenant, request)
	if err != nil {
		return nil, err
	}
	resp, err := cretov1.NewEventServiceClient(c.conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: c.tenant[:], Index: request})
	if err != nil {
		return nil, fmt.Errorf("ask for the request's event: %w", err)
	}
	q, leaf, err := c.signedQuestion(ctx, request, resp.GetEvent())
	if err != nil {
		return nil, err
	}
	q.Detail = described.GetDetail()
	if err := q.hold(q.Detail.GetApproval(), leaf); err != nil {
		return nil, err
	}
	if q.Arguments, err = ApprovalArguments(q.Detail); err != nil {
		return nil, err
	}
	if err := c.checkDeadlines(ctx, q); err != nil {
		return nil, err
	}
	if err := c.checkRevision(ctx, q); err != nil {
		return nil, err
	}
	return q, nil
}

// differs returns a *MismatchError, unless the cause is a format that only a newer release knows.
func differs(request uint64, field string, err error) error {
	if verify.IsNewerFormat(err) {
		return fmt.Errorf("request %d %w: cannot check its %s: %w", request, verify.ErrNewerVersion, field, err)
	}
	return &MismatchError{Request: request, Field: field, Err: err}
}

// unknownFields returns an error if a message has fields that this release does not know. A digest
// that differs may cover them.
func unknownFields(messages ...proto.Message) error {
	for _, m := range messages {
		if len(m.ProtoReflect().GetUnknown()) > 0 {
			return canon.UnknownField
		}
	}
	return nil
}

// signedQuestion verifies the agent's signature and opens what it is about.
func (c *approvalChecker) signedQuestion(ctx context.Context, request uint64, v *cretov1.EventView) (*Question, *verify.Leaf, error) {
	leaf, err := verify.DecodeLeaf(v.GetLeaf())
	if err != nil {
		return nil, nil, differs(request, "leaf", err)
	}
	ev, err := nhi.DecodeEvent(v.GetPayload())
	if err != nil {
		if nhi.PayloadDigest(v.GetPayload()) != leaf.Payload {
			err = errors.New("the leaf commits to a different value")
		}
		return nil, nil, differs(request, "event", err)
	}
	switch {
	case leaf.Index != request || v.GetIndex() != request:
		return nil, nil, differs(request, "index", nil)
	case ev.LedgerID != c.ledger:
		return nil, nil, differs(request, "ledger", nil)
	case ev.Tenant != c.tenant:
		return nil, nil, differs(request, "tenant", nil)
	case ev.Kind != kind.Request || leaf.Kind != ev.Kind:
		return nil, nil, differs(request, "kind", nil)
	case nhi.PayloadDigest(v.GetPayload()) != leaf.Payload || ev.Agent != leaf.Agent || ev.Link != leaf.Link || ev.Account != leaf.Account:
		return nil, nil, differs(request, "leaf", nil)
	case sha256.Sum256(v.GetSignature()) != leaf.Signature:
		return nil, nil, differs(request, "signature", errors.New("the leaf commits to a different value"))
	}
	key, node, err := c.registeredKey(ctx, request, ev, v.GetKeyId())
	if err != nil {
		return nil, nil, err
	}
	if err := checkEventSignature(v, key); err != nil {
		return nil, nil, differs(request, "signature", err)
	}
	b, err := kind.DecodeRequestBody(ev.Body)
	if err != nil {
		return nil, nil, differs(request, "event", err)
	}
	if b.Action.Agent != ev.Agent {
		return nil, nil, differs(request, "agent", nil)
	}
	return &Question{Event: ev, Body: b, Key: key, Node: node, ActionDigest: b.Action.Digest()}, leaf, nil
}

// registeredKey returns the key that signed a request and, if a node signed it for a token, that node.
func (c *approvalChecker) registeredKey(ctx context.Context, request uint64, ev *nhi.Event, id []byte) (key *nhi.PublicKey, node nhi.ID, err error) {
	req := &cretov1.GetKeyRequest{Tenant: c.tenant[:], KeyId: id, AsOfIndex: &request}
	if ev.Gateway != nil {
		var system nhi.ID
		req.Tenant, req.AsOfIndex = system[:], nil
	}
	r, err := cretov1.NewIdentityServiceClient(c.conn).GetKey(ctx, req)
	if err != nil {
		return nil, node, fmt.Errorf("ask for the key that signed the request: %w", err)
	}
	suite, err := nhi.ParseSuite(r.GetSuite())
	if err != nil {
		if slices.ContainsFunc(nhi.Suites(), func(s nhi.Suite) bool { return s.PublicKeySize() == len(r.GetPublicKey()) }) {
			err = errors.New("the key does not match its suite")
		}
		return nil, node, differs(request, "key", err)
	}
	if key, err = nhi.ParsePublicKey(suite, r.GetPublicKey()); err != nil {
		return nil, node, differs(request, "key", err)
	}
	keyID := key.ID()
	switch {
	case !bytes.Equal(keyID[:], id) || !bytes.Equal(r.GetKeyId(), id):
		return nil, node, differs(request, "key", errors.New("the key does not match its ID"))
	case ev.Gateway != nil:
		if copy(node[:], r.GetOwner()); node.IsZero() {
			return nil, node, differs(request, "key", errors.New("the key has no owner"))
		}
	case !bytes.Equal(r.GetOwner(), ev.Agent[:]):
		return nil, node, differs(request, "key", errors.New("the key does not belong to the agent"))
	}
	return key, node, nil
}

// checkEventSignature verifies the signature of an event as the API returns it, alone or in a batch.
func checkEventSignature(v *cretov1.EventView, key *nhi.PublicKey) error {
	if len(v.GetBatchProof()) == 0 {
		e := nhi.Envelope{Payloads: [][]byte{v.GetPayload()}, KeyID: key.ID(), Signature: v.GetSignature()}
		_, err := e.Verify(key)
		return err
	}
	var proof nhi.BatchProof
	if err := canon.Unmarshal(v.GetBatchProof(), &proof); err != nil {
		return fmt.Errorf("read batch proof: %w", err)
	}
	_, err := proof.Verify(key, v.GetPayload(), v.GetSignature())
	return err
}

// hold compares what the API shows with what was signed, field by field, and puts the statement together.
func (q *Question) hold(p *cretov1.Approval, leaf *verify.Leaf) error {
	ev, act := q.Event, &q.Body.Action
	field := ""
	switch {
	case p.GetRequestId() != leaf.Index:
		field = "request id"
	case !bytes.Equal(p.GetAgent(), ev.Agent[:]):
		field = "agent"
	case !equalOrAbsent(p.GetLinkId(), ev.Link[:], ev.Link.IsZero()):
		field = "link"
	case !equalOrAbsent(p.GetAccount(), ev.Account[:], ev.Account.IsZero()):
		field = "account"
	case p.GetOperation() != act.Operation:
		field = "operation"
	case p.GetResource() != act.Resource:
		field = "resource"
	case !equalOrAbsent(p.GetParameters(), act.Parameters, act.Erasable()), !equalOrAbsent(p.GetArgumentsDigest(), act.Arguments[:], !act.Erasable()):
		field = "parameters"
	case !bytes.Equal(p.GetActionDigest(), q.ActionDigest[:]):
		field = "action digest"
	case !sameReserve(p.GetReserve(), q.Body.Reserve, ev.Account):
		field = "reserve"
	case !bytes.Equal(p.GetPayloadDigest(), leaf.Payload[:]):
		field = "payload digest"
	case !bytes.Equal(p.GetRenderedDigest(), q.Body.Rendered[:]):
		field = "rendered digest"
	case len(p.GetPolicyDigest()) != len(nhi.Digest{}):
		field = "policy digest"
	case p.GetCreatedNs() != leaf.Time:
		field = "created"
	case q.Body.TTL != 0 && p.GetNotAfterNs() != leaf.Time+q.Body.TTL:
		field = "not after"
	}
	if field != "" {
		return differs(leaf.Index, field, nil)
	}
	chains, err := frozenChains(p)
	if err != nil {
		return differs(leaf.Index, "chains", err)
	}
	q.Approval = p
	q.Statement = kind.RequestStatement{
		V: 1, Ledger: ev.LedgerID, Tenant: ev.Tenant, Request: leaf.Index, Payload: leaf.Payload, Action: q.ActionDigest, Rendered: q.Body.Rendered,
		Policy: nhi.Digest(p.GetPolicyDigest()), Chains: chains, End: p.GetNotAfterNs(), Policies: p.GetPolicies(), Created: leaf.Time,
	}
	q.RequestDigest = q.Statement.Digest()
	if field := q.derived(p); field != "" {
		return differs(leaf.Index, field, nil)
	}
	switch {
	case !bytes.Equal(p.GetRequestDigest(), q.RequestDigest[:]):
		shown := []proto.Message{p}
		for _, status := range p.GetChainStatus() {
			shown = append(shown, status.GetChain())
			for _, step := range status.GetChain().GetSteps() {
				shown = append(shown, step)
			}
		}
		return differs(leaf.Index, "request digest", cmp.Or(unknownFields(shown...),
			errors.New("the digest does not match the policies, expiry, approval chains or approvers shown")))
	case p.GetShortCode() != kind.ShortCode(q.RequestDigest):
		return differs(leaf.Index, "short code", nil)
	}
	return nil
}

// equalOrAbsent compares a field that is left out where it is zero.
func equalOrAbsent(got, want []byte, zero bool) bool {
	if zero {
		return len(got) == 0
	}
	return bytes.Equal(got, want)
}

func sameReserve(got []*cretov1.Reservation, want []kind.Reservation, account nhi.ID) bool {
	return slices.EqualFunc(got, want, func(g *cretov1.Reservation, w kind.Reservation) bool {
		at := w.Account
		if at.IsZero() {
			at = account
		}
		return g.GetMeter() == w.Meter && g.GetN() == w.Amount && equalOrAbsent(g.GetAccount(), at[:], at.IsZero())
	})
}

// frozenChains reads the chains of a request, which steps that ask nobody may stand in.
func frozenChains(p *cretov1.Approval) ([]kind.Chain, error) {
	if p.GetAllowed() != (len(p.GetChainStatus()) == 0) { // only an allowed action has no approvers
		return nil, fmt.Errorf("got %d approval chains; an allowed action has none, and any other request has at least one", len(p.GetChainStatus()))
	}
	chains := make([]kind.Chain, len(p.GetChainStatus()))
	for i, status := range p.GetChainStatus() {
		c := kind.Chain{Name: status.GetChain().GetName(), Hold: status.GetChain().GetHoldNs(), Steps: []kind.Step{}}
		for _, s := range status.GetChain().GetSteps() {
			step := kind.Step{Eligible: make([]nhi.ID, len(s.GetEligible())), Approve: s.GetApprove(), Deny: s.GetDeny(), Timeout: s.GetTimeoutNs()}
			for j, id := range s.GetEligible() {
				if len(id) != len(step.Eligible[j]) {
					return nil, fmt.Errorf("the id of a human has %d bytes", len(id))
				}
				copy(step.Eligible[j][:], id)
			}
			c.Steps = append(c.Steps, step)
		}
		if int(status.GetStep()) >= len(c.Steps) {
			return nil, fmt.Errorf("chain %q has no step %d", c.Name, status.GetStep())
		}
		chains[i] = c
	}
	return chains, nil
}

// derived returns which of the fields that follow from the chains, and from the steps that are said to be asked, does not.
func (q *Question) derived(p *cretov1.Approval) string {
	var names []string
	var asked []nhi.ID
	var approve, deny, step uint32
	deadline := q.Statement.End
	for i := range q.Statement.Chains {
		c, at := &q.Statement.Chains[i], p.GetChainStatus()[i]
		now := &c.Steps[at.GetStep()]
		names = append(names, c.Name)
		asked = kind.Union(asked, c.Asked(int(at.GetStep())))
		approve += now.Approve
		if i == 0 || now.Deny < deny {
			deny = now.Deny
		}
		step = max(step, at.GetStep())
		deadline = min(deadline, at.GetDeadlineNs())
	}
	pending := p.GetState() == kind.StatePending.String()
	switch {
	case !slices.Equal(names, p.GetChains()):
		return "chains"
	case approve != p.GetApproveNeeded():
		return "approvals needed"
	case deny != p.GetDenyNeeded():
		return "denials needed"
	case step != p.GetStep():
		return "step"
	case pending && deadline != p.GetDeadlineNs(), !pending && p.GetDeadlineNs() != 0:
		return "deadline"
	}
	if !pending {
		asked = nil
	}
	if !q.eligibleMatches(asked) {
		return "eligible humans"
	}
	return ""
}
