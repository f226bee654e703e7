package creto

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxHold is how long the server holds one call, in milliseconds.
const maxHold = 55_000

// Request is what an agent asks people to approve.
//
// Parameters can be any JSON object up to kind.MaxArguments. Policies read its members under the
// names that it has, except that an object with a reserved name is renamed by kind.ContextName.
// The log keeps only their salted digest, so they can be erased. Operation, Resource and Run are
// logged permanently.
type Request struct {
	Operation  string             // what policies know as the action
	Resource   string             // what it touches
	Run        string             // of the agent; may be empty
	Parameters any                // whatever encoding/json makes an object of; nil = {}
	Reasoning  string             // the agent's reasons, shown to approvers as untrusted; may be empty
	Reserve    []kind.Reservation // when claimed
	TTL        time.Duration      // 0 = as long as the chains allow

	// Key is an idempotency key, such as a tool call's ID. Repeating a request with the same key and
	// action returns the first request. Other Parameters are refused, unless that ended without running.
	Key        string
	Memory     []string // documents or memories that the agent relied on; shown as unverified
	Checkpoint []byte   // state that the agent needs to resume; stored encrypted
	Supersedes uint64   // the edited request whose suggested parameters this one has

	CallID       string // the ID that the model's provider gave the tool call
	Conversation string // the agent's session or thread; a claim for another one is refused
	// CallToken makes Approvals.Run set Execution.CallToken, or fail without running the action.
	CallToken bool
}

// Opened is a request that people can decide about now.
type Opened struct {
	*kind.Opened
	Action *kind.Action // claim the request with its digest
	Result *Result      // nil if the request was a repeat, for which no event is sent
}

// RequestApproval asks for an approval. Who decides, and by when, is said by the tenant's policy. A refusal with reason
// not_needed means that the action may be done as it is. With a Key, such an action is not refused: it is recorded
// as started and Opened.Request is 0, and a repeat gets a *NotApprovedError.
// If a policy change has voided the Key's request, policy decides again, as in Approvals.Request.
// A request with a Key or Supersedes needs a client that may read the agent's requests.
func (a *Agent) RequestApproval(ctx context.Context, r Request, opts ...EventOption) (*Opened, error) {
	if err := r.checkScales(ctx, a.c.Client, a.c.Tenant); err != nil {
		return nil, err
	}
	for {
		opened, err := a.requestOnce(ctx, r, opts)
		found, ok := errors.AsType[*voidedError](err)
		if !ok {
			return opened, err
		}
		if err := a.endVoided(ctx, found.Approval); err != nil {
			return nil, fmt.Errorf("end request %d, which a policy change voided: %w", found.ID, err)
		}
		r.Key, r.Supersedes = successorKey(found.Approval), 0
	}
}

// voidedError means that a repeated request has found a void one.
type voidedError struct{ *Approval }

func (e *voidedError) Error() string { return fmt.Sprintf("a policy change voided request %d", e.ID) }

// leaderVoidWait is how long the leader gets to end a void request. It looks for them every second.
const leaderVoidWait = 3 * time.Second

// endVoided ends a void request that is still open. The leader goes first, because a request that the
// agent's key cancels no longer reads as voided, so that repeats would not find its successor.
func (a *Agent) endVoided(ctx context.Context, p *Approval) error {
	if p.Outcome == ApprovalCancelled {
		return nil
	}
	_, err := cretov1.NewOversightServiceClient(a.c.Client).AwaitApproval(ctx, &cretov1.AwaitApprovalRequest{
		Tenant: a.c.Tenant[:], RequestId: p.ID, WhileState: p.Detail.GetApproval().GetState(), TimeoutMs: uint32(leaderVoidWait.Milliseconds()),
	})
	if err != nil {
		return err
	}
	if p, err = a.DescribeApproval(ctx, p.ID); err != nil || p.Outcome == ApprovalCancelled {
		return err
	}
	body, err := (&kind.RefBody{Request: p.ID}).Encode()
	if err != nil {
		return err
	}
	_, err = a.Do(ctx, kind.Cancel, body)
	if why, ok := ApprovalRefusal(err); ok && why.Reason == kind.ReasonOver {
		return nil
	}
	return err
}

// requestAction requests an action whose parameters are in the log.
func (a *Agent) requestAction(ctx context.Context, r Request, act *kind.Action, opts []EventOption) (*Opened, error) {
	opened, err := a.submitRequest(ctx, r, r.body(act), opts)
	if why, ok := ApprovalRefusal(err); ok && why.Reason == kind.ReasonDuplicate {
		repeat, _ := errors.AsType[*RefusedError](err)
		return a.reopen(ctx, why.Index, act, repeat.Result)
	}
	return opened, err
}

func (r *Request) body(act *kind.Action) *kind.RequestBody {
	body := &kind.RequestBody{Action: *act, Reserve: r.Reserve, TTL: int64(r.TTL), Supersedes: r.Supersedes}
	if r.Key != "" {
		body.Key = sha256.Sum256([]byte(r.Key))
	}
	return body
}

// submitRequest signs and sends a request with its texts. The options may complete the body.
func (a *Agent) submitRequest(ctx context.Context, r Request, body *kind.RequestBody, opts []EventOption) (*Opened, error) {
	if len(r.Memory) > 0 {
		memory, _ := json.Marshal(r.Memory) // strings always encode
		opts = append(opts, withReasoning(string(memory), &body.Memory))
	}
	if len(r.Checkpoint) > 0 {
		opts = append(opts, withReasoning(string(r.Checkpoint), &body.Checkpoint))
	}
	if r.Reasoning != "" {
		opts = append(opts, withReasoning(r.Reasoning, &body.Reasoning))
	}
	s, err := a.signLate(kind.Request, func() ([]byte, error) {
		body.Rendered = body.Action.Digest()
		return body.Encode()
	}, opts)
	if err != nil {
		return nil, fmt.Errorf("ask for approval: %w", err)
	}
	out, err := a.Send(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := refused(kind.Request, out[0]); err != nil {
		return nil, err
	}
	o, err := kind.DecodeOpened(out[0].Detail)
	if err != nil {
		return nil, fmt.Errorf("read answer: %w", err)
	}
	if o.Claimed != nil { // nobody has to decide
		o.Request = 0
	}
	return &Opened{Opened: o, Action: &body.Action, Result: out[0]}, nil
}

// reopen describes the existing request that a repeated one refers to. result is that of the repetition.
// If act has no parameters, it gets those of the request, or their digest.
func (a *Agent) reopen(ctx context.Context, request uint64, act *kind.Action, result *Result) (*Opened, error) {
	found, err := a.DescribeApproval(ctx, request)
	if err != nil {
		return nil, err
	}
	if found.Voided {
		return nil, &voidedError{found}
	}
	if found.recorded() {
		return nil, &NotApprovedError{found}
	}
	p := found.Detail.GetApproval()
	if len(act.Parameters) == 0 {
		if act.Parameters = p.GetParameters(); copy(act.Arguments[:], p.GetArgumentsDigest()) > 0 {
			act.Parameters = []byte("{}")
		}
	}
	o := &kind.Opened{Request: request, ShortCode: p.GetShortCode(), Deadline: p.GetDeadlineNs(), End: p.GetNotAfterNs()}
	copy(o.RequestDigest[:], p.GetRequestDigest())
	return &Opened{Opened: o, Action: act, Result: result}, nil
}

// DescribeApproval returns a request with its outcome, suggested parameters, comments and checkpoint.
// The server returns the checkpoint only if the client's token or certificate is the agent's.
func (a *Agent) DescribeApproval(ctx context.Context, request uint64) (*Approval, error) {
	r, err := DescribeApproval(ctx, a.c.Client, a.c.Tenant, request)
	if err != nil {
		return nil, err
	}
	return approvalOf(r.GetDetail()), nil
}

// withReasoning adds text as an addendum and tells its digest, which the body names.
func withReasoning(text string, digest *nhi.Digest) EventOption {
	return func(d *draft) {
		WithAddendum([]byte(text))(d)
		if n := len(d.event.Addenda); d.err == nil && n > 0 {
			*digest = d.event.Addenda[n-1]
		}
	}
}

// signLate signs an event whose body depends on its options.
func (a *Agent) signLate(kind string, body func() ([]byte, error), opts []EventOption) (*Signed, error) {
	var late error
	opts = append(opts[:len(opts):len(opts)], func(d *draft) { d.event.Body, late = body() })
	s, err := a.Sign(kind, nil, opts...)
	return s, errors.Join(late, err)
}

// GetApproval returns a request as it stands.
func (a *Agent) GetApproval(ctx context.Context, request uint64) (*cretov1.Approval, error) {
	r, err := cretov1.NewOversightServiceClient(a.c.Client).GetApproval(ctx, &cretov1.GetApprovalRequest{Tenant: a.c.Tenant[:], RequestId: request})
	if err != nil {
		return nil, err
	}
	return r.GetApproval(), nil
}

// AwaitApproval waits until people, or the deadline, have decided a request, and returns it. It survives the loss of the
// node it waits at. The context ends the wait.
func (a *Agent) AwaitApproval(ctx context.Context, request uint64) (*cretov1.Approval, error) {
	rpc := cretov1.NewOversightServiceClient(a.c.Client)
	pending := kind.StatePending.String()
	for {
		r, err := rpc.AwaitApproval(ctx, &cretov1.AwaitApprovalRequest{
			Tenant: a.c.Tenant[:], RequestId: request, WhileState: pending, TimeoutMs: holdFor(ctx),
		})
		if err != nil {
			return nil, err
		}
		if r.GetApproval().GetState() != pending {
			return r.GetApproval(), nil
		}
		if err := wait(ctx, minBackoff); err != nil {
			return r.GetApproval(), err
		}
	}
}

// holdFor asks the server to answer a little before the context ends, so that the answer is not lost.
func holdFor(ctx context.Context) uint32 {
	end, ok := ctx.Deadline()
	if !ok {
		return maxHold
	}
	left := time.Until(end) - 100*time.Millisecond
	return uint32(min(max(left.Milliseconds(), 1), maxHold))
}

// Vote decides a request as a human, with the human's own key. The body is Question.Vote of a question that CheckApproval
// verified and the human was shown; the reason, if there is one, is kept as an addendum.
func (a *Agent) Vote(ctx context.Context, body kind.VoteBody, reason string, opts ...EventOption) (*kind.Voted, error) {
	if reason != "" {
		opts = append(opts, withReasoning(reason, &body.Reason))
	}
	s, err := a.signLate(kind.Vote, func() ([]byte, error) { return body.Encode() }, opts)
	if err != nil {
		return nil, fmt.Errorf("vote: %w", err)
	}
	out, err := a.Send(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := refused(kind.Vote, out[0]); err != nil {
		return nil, err
	}
	return kind.DecodeVoted(out[0].Detail)
}

// Claim takes the grant of an approved request, once, and reserves what the request asked for. Begin what was approved
// before Claimed.StartBy, then Report.
func (a *Agent) Claim(ctx context.Context, request uint64, action nhi.Digest, opts ...EventOption) (*kind.Claimed, error) {
	b, err := (&kind.ClaimBody{Request: request, ActionDigest: action}).Encode()
	if err != nil {
		return nil, fmt.Errorf("claim: %w", err)
	}
	r, err := a.Do(ctx, kind.Claim, b, opts...)
	if err != nil {
		return nil, err
	}
	return kind.DecodeClaimed(r.Detail)
}

// Report says how a claimed action ended. The description is the caller's to keep: only its SHA-256 is reported.
func (a *Agent) Report(ctx context.Context, request uint64, token kind.FencingToken, executed bool, description []byte, opts ...EventOption) (*kind.Reported, error) {
	body := kind.ReportBody{Request: request, Token: token, Result: kind.ResultFailed}
	if executed {
		body.Result = kind.ResultExecuted
	}
	if len(description) > 0 {
		body.Digest = sha256.Sum256(description)
	}
	b, err := body.Encode()
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	r, err := a.Do(ctx, kind.Report, b, opts...)
	if err != nil {
		return nil, err
	}
	return kind.DecodeReported(r.Detail)
}

// ApprovalRefusal returns why oversight refused, from the error of a refused request, vote, claim or report.
func ApprovalRefusal(err error) (*kind.Refusal, bool) {
	d, ok := refusedDetail(err)
	if !ok {
		return nil, false
	}
	r, derr := kind.DecodeRefusal(d)
	return r, derr == nil
}

func refusedDetail(err error) ([]byte, bool) {
	e, ok := errors.AsType[*RefusedError](err)
	if !ok || len(e.Result.Detail) == 0 {
		return nil, false
	}
	return e.Result.Detail, true
}
