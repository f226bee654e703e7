package creto

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// requestOnce is RequestApproval, but returns a *voidedError instead of asking again.
func (a *Agent) requestOnce(ctx context.Context, r Request, opts []EventOption) (*Opened, error) {
	action, err := r.action()
	if err != nil {
		return nil, fmt.Errorf("ask for approval: %w", err)
	}
	for taken := (nhi.Digest{}); ; {
		plan, err := a.prepare(ctx, r, action)
		switch {
		case err != nil:
			return nil, err
		case plan.GetRequestId() != 0:
			return a.reopen(ctx, plan.GetRequestId(), &kind.Action{Operation: r.Operation, Resource: r.Resource, Agent: a.c.ID, Run: r.Run}, nil)
		case plan.GetPlain():
			return a.requestPlain(ctx, r, action, opts)
		}
		body, more, err := a.erasableBody(r, action, plan)
		if err != nil {
			return nil, fmt.Errorf("ask for approval: %w", err)
		}
		opened, err := a.submitRequest(ctx, r, body, append(opts[:len(opts):len(opts)], more))
		if why, ok := ApprovalRefusal(err); !ok || why.Reason != kind.ReasonDuplicate || body.Key == taken {
			return opened, err
		}
		taken = body.Key // by a concurrent request, which may have other parameters
	}
}

// prepare finds out whether a request is a repeat, and which key and salt it must have. Only a node
// can tell that for a request with a key, or one that follows an edit.
func (a *Agent) prepare(ctx context.Context, r Request, action *cretov1.ApprovalAction) (*cretov1.PrepareApprovalResponse, error) {
	if r.Key == "" && r.Supersedes == 0 {
		return &cretov1.PrepareApprovalResponse{Plain: r.Operation == meterkind.Raise}, nil
	}
	plan, err := cretov1.NewToolServiceClient(a.c.Client).PrepareApproval(ctx, &cretov1.PrepareApprovalRequest{
		Tenant: a.c.Tenant[:], Agent: a.c.ID[:], Action: action, IdempotencyKey: r.Key, Supersedes: r.Supersedes, Exclusive: true,
	})
	if code := status.Code(err); (code == codes.PermissionDenied || code == codes.NotFound) && ApprovalReason(err) != kind.ReasonTooMany {
		return nil, fmt.Errorf("a request with an idempotency key, or after an edit, needs credentials that can read the agent's requests, such as its own token: %w", err)
	}
	return plan, err
}

// erasableBody returns the body to sign, and the option that attaches its arguments.
func (a *Agent) erasableBody(r Request, action *cretov1.ApprovalAction, plan *cretov1.PrepareApprovalResponse) (*kind.RequestBody, EventOption, error) {
	act, err := kind.NewAction(a.c.ID, r.Operation, r.Resource, r.Run, nil)
	if err != nil {
		return nil, nil, err
	}
	body, arguments := r.body(act), []byte(action.GetParameters())
	body.Call, body.Conversation = kind.CallDigest(r.CallID), kind.CallDigest(r.Conversation)
	copy(body.Key[:], plan.GetKey())
	if r.Key != "" {
		rand.Read(body.Execution[:]) // never fails
	}
	attach := WithAddendum(arguments)
	if r.Supersedes != 0 {
		suggested := nhi.Addendum{Data: arguments}
		if copy(suggested.Salt[:], plan.GetSalt()) != len(suggested.Salt) {
			return nil, nil, errors.New("the node returned no salt for the suggested parameters")
		}
		attach = WithSaltedAddendum(suggested)
	}
	return body, func(d *draft) {
		if attach(d); d.err == nil {
			body.Action.Arguments = d.event.Addenda[len(d.event.Addenda)-1]
		}
	}, nil
}

// requestPlain requests an action whose parameters must be in the log: a raise, or a plain suggestion.
func (a *Agent) requestPlain(ctx context.Context, r Request, action *cretov1.ApprovalAction, opts []EventOption) (*Opened, error) {
	act, err := kind.NewAction(a.c.ID, r.Operation, r.Resource, r.Run, nil)
	if err == nil {
		act.Parameters, err = kind.PlainParameters([]byte(action.GetParameters()))
	}
	if err != nil {
		return nil, fmt.Errorf("ask for approval: %w", err)
	}
	return a.requestAction(ctx, r, act, opts)
}
