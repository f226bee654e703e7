package creto

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrNoAgentToken reports that a client's token is missing or is not an agent's API token.
var ErrNoAgentToken = errors.New("approvals require an agent's API token; `creto agent env NAME --api` prints it")

// ErrRequestLost reports that the cluster no longer has a request that it had shown, because it was
// restored from an earlier backup. The request's ID may now belong to another request.
var ErrRequestLost = errors.New("the cluster was restored from a backup that lacks the request; check whether the action ran, then request it again")

// Approvals requests and uses approvals with an agent's API token. It is safe for concurrent use.
type Approvals struct {
	client *Client
	rpc    cretov1.ApprovalServiceClient
	tenant nhi.ID
}

// Approvals returns the approvals API for the client's token.
func (c *Client) Approvals() (*Approvals, error) {
	tenant, ok := c.creds.tenant()
	if !ok {
		return nil, ErrNoAgentToken
	}
	return &Approvals{client: c, rpc: cretov1.NewApprovalServiceClient(c), tenant: tenant}, nil
}

// Tenant returns the token's tenant.
func (a *Approvals) Tenant() nhi.ID { return a.tenant }

// ApprovalOutcome is where an approval request stands.
type ApprovalOutcome string

// The outcomes. Only ApprovalAllowed, and ApprovalApproved after a claim, let an action run.
const (
	ApprovalAllowed   ApprovalOutcome = "allowed" // policy needs no approval
	ApprovalPending   ApprovalOutcome = "pending"
	ApprovalApproved  ApprovalOutcome = "approved"
	ApprovalDenied    ApprovalOutcome = "denied"
	ApprovalEdited    ApprovalOutcome = "edited"    // see Approval.Suggested
	ApprovalResponded ApprovalOutcome = "responded" // see Approval.Response
	ApprovalExpired   ApprovalOutcome = "expired"
	ApprovalCancelled ApprovalOutcome = "cancelled"
	ApprovalWithdrawn ApprovalOutcome = "withdrawn"
	ApprovalLapsed    ApprovalOutcome = "lapsed" // approved, but not claimed in time
	ApprovalClaimed   ApprovalOutcome = "claimed"
	ApprovalExecuted  ApprovalOutcome = "executed"
	ApprovalFailed    ApprovalOutcome = "failed"
	ApprovalUnknown   ApprovalOutcome = "unknown" // claimed, but never reported
)

// Approval is an approval request as its agent sees it.
type Approval struct {
	ID         uint64 // 0 with ApprovalAllowed, unless the action was recorded, as with a Key
	Outcome    ApprovalOutcome
	Suggested  json.RawMessage         // the parameters that an approver suggested
	Response   string                  // the approver's reason, feedback or answer
	Checkpoint []byte                  // Request.Checkpoint
	Voided     bool                    // a policy change has made it unusable; Request then returns its successor
	Detail     *cretov1.ApprovalDetail // nil if ID is 0
}

func approvalOf(d *cretov1.ApprovalDetail) *Approval {
	p := &Approval{
		ID: d.GetApproval().GetRequestId(), Outcome: ApprovalOutcome(d.GetOutcome()), Response: d.GetResponse(),
		Checkpoint: d.GetCheckpoint(), Voided: d.GetVoided(), Detail: d,
	}
	if s := d.GetSuggestedParameters(); s != "" {
		if p.Suggested = json.RawMessage(s); d.GetAction().GetErasable() {
			p.Suggested = renameMembers(p.Suggested, kind.ContextName)
		}
	}
	return p
}

// recorded reports whether the request is an action that policy allowed.
func (p *Approval) recorded() bool { return p.Detail.GetApproval().GetAllowed() }

// ApprovalReason returns why the ledger refused a call of Approvals, or "" for any other error.
// Besides the kind.Reason constants, it can be "denied", "quota_exhausted" or "needs_approval".
func ApprovalReason(err error) kind.Reason {
	if Unavailable(err) {
		return ""
	}
	if e, ok := errors.AsType[*NotApprovedError](err); ok && e.Approval.recorded() {
		return kind.ReasonAlreadyClaimed
	}
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return kind.Reason(info.GetReason())
		}
	}
	return ""
}

// Request evaluates policy for an action and opens a request if people must approve it. With the
// same Key and action it returns the existing request, which is how a restarted agent resumes. An
// action that policy allows is allowed once for its Key; a repeat gets a *NotApprovedError. If a policy change
// has voided the existing request, policy decides again, and every repeat finds that same successor.
func (a *Approvals) Request(ctx context.Context, r Request) (*Approval, error) {
	var execution string
	if r.Key != "" {
		execution = rand.Text()
	}
	p, _, err := a.request(ctx, r, execution)
	if err == nil && p.recorded() && p.Outcome != ApprovalAllowed {
		return nil, &NotApprovedError{p}
	}
	return p, err
}

// request is Request. With an execution ID, an allowed action is recorded and has a claim.
func (a *Approvals) request(ctx context.Context, r Request, execution string) (*Approval, *cretov1.ClaimApprovalResponse, error) {
	if r.TTL != 0 && (r.TTL < kind.MinTTL || r.TTL > kind.MaxTTL) {
		return nil, nil, fmt.Errorf("request approval: TTL %s is outside %s to %s", r.TTL, kind.MinTTL, kind.MaxTTL)
	}
	if err := r.checkScales(ctx, a.client, a.tenant); err != nil {
		return nil, nil, err
	}
	action, err := r.action()
	if err != nil {
		return nil, nil, fmt.Errorf("request approval: %w", err)
	}
	req := &cretov1.RequestApprovalRequest{
		Tenant: a.tenant[:], Action: action, IdempotencyKey: cmp.Or(r.Key, rand.Text()), Reason: r.Reasoning, Memory: r.Memory,
		Checkpoint: r.Checkpoint, TtlSeconds: uint32(r.TTL / time.Second), Supersedes: r.Supersedes,
		ExecutionId: execution, CallId: r.CallID, Conversation: r.Conversation, Repeatable: execution == "",
		WithCallToken: r.CallToken, Exclusive: r.Key != "" && execution != "",
	}
	for _, q := range r.Reserve {
		if !q.Account.IsZero() {
			return nil, nil, errors.New("request approval: a token can reserve only on its own account")
		}
		amount, err := a.client.spell(ctx, a.tenant, q.Meter, q.Amount)
		if err != nil {
			return nil, nil, fmt.Errorf("request approval: %w", err)
		}
		req.Reserve = append(req.Reserve, &cretov1.ApprovalReservation{Meter: q.Meter, Amount: amount})
	}
	for {
		resp, err := a.rpc.RequestApproval(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		p := approvalOf(resp.GetDetail())
		if resp.GetAllowed() {
			p.Outcome, p.Checkpoint = ApprovalAllowed, r.Checkpoint
			return p, resp.GetClaim(), nil
		}
		if !p.Voided {
			return p, nil, nil
		}
		if err := a.endVoided(ctx, p); err != nil {
			return nil, nil, err
		}
		req.IdempotencyKey, req.Supersedes = successorKey(p), 0 // the voided request has used the suggestion
	}
}

// successorKey returns the idempotency key of the request that replaces a voided one. The Python and
// TypeScript SDKs derive the same.
func successorKey(p *Approval) string {
	return "voided/" + base64.StdEncoding.EncodeToString(p.Detail.GetApproval().GetRequestDigest())
}

// endVoided cancels a voided request that the leader has not ended yet. Restoring the
// policy could otherwise make it usable beside its successor.
func (a *Approvals) endVoided(ctx context.Context, p *Approval) error {
	if p.Outcome == ApprovalCancelled {
		return nil
	}
	err := untilAvailable(ctx, func() error { return a.Cancel(ctx, p.ID) })
	if ApprovalReason(err) == kind.ReasonOver {
		return nil
	}
	return err
}

// Get returns a request.
func (a *Approvals) Get(ctx context.Context, request uint64) (*Approval, error) {
	resp, err := a.rpc.DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{Tenant: a.tenant[:], RequestId: request})
	if err != nil {
		return nil, err
	}
	return approvalOf(resp.GetDetail()), nil
}

// AnswerFunc answers the questions that approvers have asked since the agent's last comment. An
// empty answer sends nothing. After an answer, earlier approvals must be given again.
type AnswerFunc func(ctx context.Context, question string) (string, error)

// Await waits until a request is no longer pending, or ctx ends. It retries through outages.
// answer may be nil. If a restore loses the request meanwhile, the error matches ErrRequestLost.
func (a *Approvals) Await(ctx context.Context, request uint64, answer AnswerFunc) (*Approval, error) {
	return a.await(ctx, request, nil, answer)
}

// await is Await for a request that may have been read before. If it was, await also returns once
// the request is void.
func (a *Approvals) await(ctx context.Context, request uint64, known *Approval, answer AnswerFunc) (*Approval, error) {
	untilVoid := known != nil
	req := &cretov1.DescribeApprovalRequest{
		Tenant: a.tenant[:], RequestId: request, KnownComments: math.MaxUint32, // the first call returns at once
		WaitMs: uint32(min(a.client.timeout/2, 30*time.Second).Milliseconds()),
	}
	for {
		resp, err := a.describe(ctx, req, known)
		if err != nil {
			return nil, err
		}
		p, comments := approvalOf(resp.GetDetail()), resp.GetDetail().GetComments()
		if p.Outcome != ApprovalPending || untilVoid && p.Voided {
			return p, nil
		}
		if n := uint32(len(comments)); n != req.GetKnownComments() && answer != nil {
			if err := a.reply(ctx, request, comments, answer); err != nil {
				return nil, err
			}
		}
		known, req.KnownComments = p, uint32(len(comments))
	}
}

// describe reads a request through outages. known is its earlier state, or nil.
func (a *Approvals) describe(ctx context.Context, req *cretov1.DescribeApprovalRequest, known *Approval) (resp *cretov1.DescribeApprovalResponse, err error) {
	err = untilAvailable(ctx, func() (err error) {
		resp, err = a.rpc.DescribeApproval(ctx, req)
		return err
	})
	if known == nil {
		return resp, err
	}
	digest := known.Detail.GetApproval().GetRequestDigest()
	if status.Code(err) == codes.NotFound || err == nil && !bytes.Equal(resp.GetDetail().GetApproval().GetRequestDigest(), digest) {
		return nil, errors.Join(fmt.Errorf("approval request %d: %w", known.ID, ErrRequestLost), err)
	}
	return resp, err
}

// untilAvailable repeats an idempotent call for as long as no node can serve it.
func untilAvailable(ctx context.Context, call func() error) error {
	for {
		err := call()
		if err == nil || ctx.Err() == nil && !Unavailable(err) {
			return err
		}
		if err := wait(ctx, backoff(DefaultAttempts)); err != nil {
			return err
		}
	}
}

// reply answers the approvers' comments at the end of a thread.
func (a *Approvals) reply(ctx context.Context, request uint64, comments []*cretov1.ApprovalComment, answer AnswerFunc) error {
	var questions []string
	for _, c := range comments {
		if questions = append(questions, c.GetText()); c.GetFromAgent() {
			questions = nil
		}
	}
	if len(questions) == 0 {
		return nil
	}
	text, err := answer(ctx, strings.Join(questions, "\n\n"))
	if err != nil || text == "" {
		return err
	}
	key := rand.Text()
	err = untilAvailable(ctx, func() error { return a.comment(ctx, request, text, key) })
	switch ApprovalReason(err) {
	case kind.ReasonOver, kind.ReasonAlreadyClaimed, kind.ReasonTooMany: // the request can be decided without the answer
		return nil
	}
	return err
}

// Comment adds an answer or a question to a pending request. Earlier approvals must then be given again.
func (a *Approvals) Comment(ctx context.Context, request uint64, text string) error {
	return a.comment(ctx, request, text, rand.Text())
}

func (a *Approvals) comment(ctx context.Context, request uint64, text, key string) error {
	_, err := a.rpc.CommentOnApproval(ctx, &cretov1.CommentOnApprovalRequest{Tenant: a.tenant[:], RequestId: request, Text: text, IdempotencyKey: key})
	return err
}

// Cancel ends a request that is not claimed.
func (a *Approvals) Cancel(ctx context.Context, request uint64) error {
	_, err := a.rpc.CancelApproval(ctx, &cretov1.CancelApprovalRequest{Tenant: a.tenant[:], RequestId: request})
	return err
}

// Ask asks people a question and waits for the answer. It requests the operation "ask" on a
// resource, which a soft policy must route to a chain. key is as in Request. If nobody answers, the
// error is a *NotApprovedError.
func (a *Approvals) Ask(ctx context.Context, resource, question, key string) (string, error) {
	r := Request{Operation: "ask", Resource: resource, Parameters: map[string]string{"question": question}, Key: key}
	p, _, err := a.request(ctx, r, "")
	for err == nil && p.Outcome == ApprovalPending {
		if p, err = a.await(ctx, p.ID, p, nil); err != nil || !p.Voided {
			break
		}
		if err = a.endVoided(ctx, p); err == nil {
			r.Key = successorKey(p)
			p, _, err = a.request(ctx, r, "")
		}
	}
	switch {
	case err != nil:
		return "", err
	case p.Outcome == ApprovalAllowed:
		return "", errors.New(`no soft policy routes the operation "ask" to a chain, so nobody was asked`)
	case p.Outcome != ApprovalResponded:
		return "", &NotApprovedError{p}
	}
	return p.Response, nil
}
