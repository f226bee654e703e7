// Package toolcheck obtains the permission to run a tool call, and reports how the call ended. The
// MCP gates and the hooks of coding agents share it.
package toolcheck

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// pollInterval is the longest time between two calls of Call.Progress.
	pollInterval = 5 * time.Second
	// startWindow is how long a claim allows its action to start.
	startWindow = time.Minute
	retryDelay  = time.Second
	// maxRenewals is how often one attempt replaces a request that a policy change has voided.
	maxRenewals = 3
)

// Checker checks the calls of one agent. It is safe for concurrent use, and must not be copied.
type Checker struct {
	// Cluster is authenticated with the agent's token, and retries failed RPCs.
	Cluster grpc.ClientConnInterface
	Tenant  nhi.ID
	// StateDir stores the idempotency keys of unfinished calls. It is created when needed.
	StateDir string
	// Agent separates the calls of agents that share StateDir. It is optional, and can be any text.
	Agent string
	// Timeout limits one RPC, including retries.
	Timeout time.Duration
	// Logf receives messages for the user. It may be nil.
	Logf func(format string, args ...any)

	mu      sync.Mutex
	account string // of the token; empty until it is needed
}

// Call is one attempt to use a tool.
type Call struct {
	Operation string
	// Resource is what the call acts on. Empty means the token's account.
	Resource string
	// Arguments is a JSON object. Empty and null mean {}.
	Arguments json.RawMessage
	// ID is the provider's ID of the call, and Conversation the client's session or thread. Both are
	// optional. A call with an ID runs once, and an approval serves only its own conversation.
	ID, Conversation string
	// References say where the call runs; see package origin. An approval serves only repeats with the
	// same Place. Both are optional.
	References []string
	Place      string
	// AnyConversation lets a repeat from another conversation, or from none, continue the request.
	AnyConversation bool
	// Wait is how long to wait for approval.
	Wait time.Duration
	// StartWithin, if not 0, is how late an approved call may still start. After that, Authorize
	// leaves the approval for a repeat of the call, which has the client's whole timeout to run in.
	StartWithin time.Duration
	// StopWaiting, if it is closed, ends the wait early.
	StopWaiting <-chan struct{}
	// Progress, if set, is called every few seconds during the wait.
	Progress func(message string)
	// Waiting, if set, is called when the wait for a request begins, with a notice for the user.
	Waiting func(notice string)
	// Announce makes a call that opens a request return at once, so that only its repeat waits. It is
	// for clients that show their user nothing during the wait.
	Announce bool
	// CanPrompt is true if the client can ask its user before it runs the call.
	CanPrompt bool
	// ConfirmEdits runs an approver's arguments only after a prompt, and never without CanPrompt. It is
	// for calls that run on the user's own machine.
	ConfirmEdits bool
	// WithToken asks for Execution.Token.
	WithToken bool
}

// Execution is the permission to run one call. It has no arguments except Edited, and can be passed
// to another process as JSON.
type Execution struct {
	// Request is the claimed request.
	Request uint64 `json:"request,omitempty"`
	Fence   string `json:"fence,omitempty"`
	// Approved is true if people approved the call, and false if policy allowed it.
	Approved bool `json:"approved,omitempty"`
	// Prompt, if set, is why the client must ask its user before it runs the call.
	Prompt string `json:"-"`
	// Edited has the arguments to use instead of the call's, if an approver replaced them.
	Edited json.RawMessage `json:"edited,omitempty"`
	// State names the call's file in StateDir, if it has one. Until Forget or Report removes that
	// file, a repeat of the call is told that the call has already run.
	State string `json:"state,omitempty"`
	// Token is the call token, which proves the permission to the tool's server.
	Token string `json:"-"`
	// Warning, if set, is for the agent's owner.
	Warning string `json:"-"`
}

// attempt is one run of Authorize.
type attempt struct {
	*Checker
	Call
	Execution
	started   time.Time
	arguments []byte        // canonical, as the call had them
	key       string        // idempotency key of the call's requests
	hold      time.Duration // that the request had left at its last read, by the ledger's clock
}

// Authorize returns the permission to run a call. Otherwise the error's text tells the model why
// there is none, and what to do. A repeat of a pending call continues its request, also from another
// process. An allowed call takes one RPC.
func (c *Checker) Authorize(ctx context.Context, call Call) (*Execution, error) {
	a := &attempt{Checker: c, Call: call, started: time.Now()}
	if string(call.Arguments) == "null" {
		a.Arguments = nil
	}
	var err error
	if a.arguments, err = kind.CanonicalArguments(a.Arguments); err != nil {
		return nil, invalidArguments(err)
	}
	a.findKey()
	if err = a.obtain(ctx); err == nil {
		if a.ConfirmEdits && a.Edited != nil {
			a.Prompt = strings.TrimSpace(editPrompt + " " + strings.TrimPrefix(a.Prompt, promptPrefix))
		}
		return &a.Execution, nil
	}
	// Once the model has a final answer, an identical call is a new request.
	if !IsPending(err) && !creto.Unavailable(err) && ctx.Err() == nil {
		c.Forget(&a.Execution)
	}
	switch err = Explain(call.Operation, err); {
	case a.Edited != nil && IsPending(err):
		err = fmt.Errorf("%w\n%s", err, pendingEditNote(a.Edited))
	case a.Edited != nil:
		err = fmt.Errorf("%w\n%s", err, EditNote(a.Edited))
	}
	return nil, err
}

// obtain requests the action and follows approvers' edits until it can run.
func (a *attempt) obtain(ctx context.Context) error {
	isNew := a.State == ""
	for supersedes, renewals := uint64(0), 0; ; {
		d, err := a.request(ctx, supersedes)
		if err != nil || d == nil {
			return err
		}
		if d.GetOutcome() == "pending" && !d.GetVoided() {
			if a.CanPrompt && leftToOwner(d) {
				if err = a.claimForPrompt(ctx, d); a.voidedMeanwhile(ctx, d, err) {
					continue
				}
				return err
			}
			if a.Announce && isNew && a.State != "" && a.Wait > 0 { // without State, every repeat would be new
				return announcement(d)
			}
		}
		waited := d.GetOutcome() == "pending" || a.hold > 0
		wasOpen := d.GetOutcome() != "cancelled" // a replay passes the requests that were voided before
		if d, err = a.await(ctx, d); err != nil {
			return err
		}
		if d.GetVoided() {
			if wasOpen {
				renewals++
			}
			if renewals > maxRenewals {
				return NotRun("the policy keeps changing while it waits for approval. Try again later.")
			}
			if err := a.startOver(ctx, d); err != nil {
				return err
			}
			supersedes, isNew = 0, true
			continue
		}
		if outcome := d.GetOutcome(); outcome != "approved" && outcome != "edited" {
			return outcomeError(d)
		}
		if waited && a.StartWithin > 0 && time.Since(a.started) > a.StartWithin {
			return decidedError(d)
		}
		if d.GetOutcome() == "edited" {
			suggested, err := suggestedArguments(d, a.arguments)
			if err != nil {
				return invalidArguments(err)
			}
			if a.ConfirmEdits && !a.CanPrompt {
				return unconfirmedEdit(d, suggested)
			}
			a.Edited = suggested
			supersedes, isNew = d.GetApproval().GetRequestId(), waited
			continue
		}
		err = a.claim(ctx, d.GetApproval().GetRequestId(), false)
		if reasonOf(err) == kind.ReasonOnHold {
			return stillWaiting(d)
		}
		if reasonOf(err) == kind.ReasonRestored && status.Code(err) == codes.PermissionDenied {
			continue // the request is pending again
		}
		if !a.voidedMeanwhile(ctx, d, err) {
			return err
		}
	}
}

// voidedMeanwhile reports whether a claim was refused because a policy change has just voided its request.
func (a *attempt) voidedMeanwhile(ctx context.Context, d *cretov1.ApprovalDetail, claimErr error) bool {
	if reasonOf(claimErr) == "" || creto.Unavailable(claimErr) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	now, err := a.describe(ctx, d, 0)
	return err == nil && now.GetVoided()
}

// claimForPrompt claims a pending request that the owner will answer in the client.
func (a *attempt) claimForPrompt(ctx context.Context, d *cretov1.ApprovalDetail) error {
	if err := a.claim(ctx, d.GetApproval().GetRequestId(), true); err != nil {
		return err
	}
	// The client may never say that its user declined, and an identical call must then ask again.
	a.Forget(&a.Execution)
	a.State, a.Prompt = "", promptText(d)
	return nil
}

// startOver cancels a voided request, and gives the call its original arguments and a new key. That is
// derived from the request, so that a replay of the call finds the same successor and cannot run twice.
func (a *attempt) startOver(ctx context.Context, d *cretov1.ApprovalDetail) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	_, err := cretov1.NewApprovalServiceClient(a.Cluster).CancelApproval(ctx, &cretov1.CancelApprovalRequest{
		Tenant: a.Tenant[:], RequestId: d.GetApproval().GetRequestId(),
	})
	if err != nil && reasonOf(err) != kind.ReasonOver {
		return err
	}
	a.Forget(&a.Execution)
	a.key = fmt.Sprintf("voided/%d/%x", d.GetApproval().GetRequestId(), d.GetApproval().GetRequestDigest())
	a.State, a.Edited = "", nil
	return nil
}

// action returns the action to request. Without a resource, the server uses the token's account.
func (a *attempt) action() *cretov1.ApprovalAction {
	arguments := a.arguments
	if a.Edited != nil {
		arguments = a.Edited
	}
	return &cretov1.ApprovalAction{Operation: a.Operation, Resource: a.Resource, Parameters: string(arguments), Erasable: true}
}

// request evaluates policy. It returns nil if the action may run without approval.
func (a *attempt) request(ctx context.Context, supersedes uint64) (*cretov1.ApprovalDetail, error) {
	rpcCtx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	resp, err := cretov1.NewApprovalServiceClient(a.Cluster).RequestApproval(rpcCtx, &cretov1.RequestApprovalRequest{
		Tenant: a.Tenant[:], Action: a.action(), IdempotencyKey: fmt.Sprintf("mcp/%s/%d", a.key, supersedes), Supersedes: supersedes,
		ExecutionId: rand.Text(), CallId: a.ID, Conversation: a.Conversation, WithCallToken: a.WithToken,
		Memory: a.References,
	})
	a.Warning = credentialWarning(resp.GetDetail())
	switch {
	case err != nil:
		if creto.Unavailable(err) || ctx.Err() != nil { // a request may exist, although the response was lost
			a.saveKey()
		}
		return nil, err
	case resp.GetAllowed():
		claim := resp.GetClaim()
		a.Request, a.Fence, a.Token = resp.GetDetail().GetApproval().GetRequestId(), claim.GetFencingToken(), claim.GetCallToken()
		return nil, nil
	case resp.GetDetail() == nil:
		return nil, NotRun("the cluster returned no decision.")
	}
	a.saveKey()
	if a.hold = 0; resp.GetDetail().GetOutcome() == "approved" && resp.GetDetail().GetNotBeforeNs() != 0 {
		return a.describe(rpcCtx, resp.GetDetail(), 0) // only that response has the ledger's time
	}
	return resp.GetDetail(), nil
}

// describe reads a request again and updates a.hold. It waits for a pending request to change.
func (a *attempt) describe(ctx context.Context, d *cretov1.ApprovalDetail, wait time.Duration) (*cretov1.ApprovalDetail, error) {
	resp, err := cretov1.NewApprovalServiceClient(a.Cluster).DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{
		Tenant: a.Tenant[:], RequestId: d.GetApproval().GetRequestId(),
		WaitMs: uint32(wait.Milliseconds()), KnownComments: uint32(len(d.GetComments())),
	})
	if err != nil {
		return nil, err
	}
	if a.hold = 0; resp.GetDetail().GetOutcome() == "approved" {
		a.hold = max(0, time.Duration(resp.GetDetail().GetNotBeforeNs()-resp.GetRead().GetTimeNs()))
	}
	return resp.GetDetail(), nil
}

// await returns a request once it is voided, or decided and no longer on hold.
func (a *attempt) await(ctx context.Context, d *cretov1.ApprovalDetail) (*cretov1.ApprovalDetail, error) {
	ctx, cancel := context.WithDeadline(ctx, a.started.Add(a.Wait))
	defer cancel()
	go func() {
		select {
		case <-a.StopWaiting:
			cancel()
		case <-ctx.Done():
		}
	}()
	for first := true; ; first = false {
		if d.GetVoided() || d.GetOutcome() != "pending" && a.hold == 0 {
			return d, nil
		}
		if first {
			a.logf("%s: %s", a.Operation, waitingText(d))
		}
		if ctx.Err() != nil {
			return nil, stillWaiting(d)
		}
		if first && a.Waiting != nil {
			a.Waiting(notice(d))
		}
		if a.Progress != nil {
			a.Progress(waitingText(d))
		}
		if a.hold > 0 { // the ledger's time advances in steps
			_ = ctxtime.Sleep(ctx, min(max(a.hold, retryDelay), pollInterval))
		}
		now, err := a.describe(ctx, d, pollInterval)
		switch {
		case lost(d, now, err):
			return nil, lostError(d)
		case err == nil:
			d = now
		case ctx.Err() != nil:
			return nil, stillWaiting(d)
		case creto.Unavailable(err):
			_ = ctxtime.Sleep(ctx, retryDelay)
		default:
			return nil, err
		}
	}
}

// lost reports whether a request is gone, or its ID now names another one. Both happen when a restore
// loses the request.
func lost(was, now *cretov1.ApprovalDetail, err error) bool {
	if err != nil {
		return status.Code(err) == codes.NotFound
	}
	return !bytes.Equal(was.GetApproval().GetRequestDigest(), now.GetApproval().GetRequestDigest())
}

func (a *attempt) claim(ctx context.Context, request uint64, prompted bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	// Cancelling a claim in flight would leave it unreported.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(a.Timeout, startWindow))
	defer cancel()
	claim, err := cretov1.NewApprovalServiceClient(a.Cluster).ClaimApproval(ctx, &cretov1.ClaimApprovalRequest{
		Tenant: a.Tenant[:], RequestId: request, Action: a.action(), ExecutionId: rand.Text(), CallId: a.ID, Conversation: a.Conversation,
		Prompted: prompted, WithCallToken: a.WithToken,
	})
	if err != nil {
		return err
	}
	a.Request, a.Fence, a.Token, a.Approved = request, claim.GetFencingToken(), claim.GetCallToken(), true
	return nil
}

// Report calls Forget and records how a call ended. It can be repeated if it fails.
func (c *Checker) Report(ctx context.Context, e *Execution, succeeded bool) error {
	c.Forget(e)
	if e.Request == 0 {
		return nil
	}
	req := &cretov1.ReportApprovalRequest{Tenant: c.Tenant[:], RequestId: e.Request, FencingToken: e.Fence, Result: "failed"}
	if succeeded {
		req.Result = "executed"
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if _, err := cretov1.NewApprovalServiceClient(c.Cluster).ReportApproval(ctx, req); err != nil {
		return fmt.Errorf("report request %d as %s: %w", e.Request, req.GetResult(), err)
	}
	return nil
}

// Account returns the account that the token charges.
func (c *Checker) Account(ctx context.Context) (string, error) {
	c.mu.Lock()
	account := c.account
	c.mu.Unlock()
	if account != "" {
		return account, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	// The response names the account even if it has no budget.
	resp, err := cretov1.NewBudgetServiceClient(c.Cluster).GetBudget(ctx, &cretov1.GetBudgetRequest{Tenant: c.Tenant[:]})
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.account = resp.GetAccount()
	return c.account, nil
}

func (c *Checker) logf(format string, args ...any) {
	if c.Logf != nil {
		c.Logf(format, args...)
	}
}
