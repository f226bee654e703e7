package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Backlog is a tenant's pending approval requests. One vote of either approver decides a request.
type Backlog struct {
	Approvers  [2]*Party
	Requesters []*Requester
}

// Requester is an agent with its pending requests, oldest first.
type Requester struct {
	*Party
	Pending []kind.VoteBody // complete except for the choice
}

// NewBacklog publishes a policy that requires approval of payments and opens that many requests.
// Each agent has room for one more.
func (t *Tenant) NewBacklog(ctx context.Context, pending int) (*Backlog, error) {
	b := new(Backlog)
	var eligible []nhi.ID
	for i := range b.Approvers {
		p, err := t.Register(ctx, registry.Human)
		if err != nil {
			return nil, err
		}
		if p.Agent, err = t.Act(p, nhi.ID{}); err != nil {
			return nil, err
		}
		b.Approvers[i], eligible = p, append(eligible, p.ID)
	}
	slices.SortFunc(eligible, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) })
	step := kind.Step{Eligible: eligible, Approve: 1, Deny: 1, Timeout: int64(12 * time.Hour)}
	chains, err := kind.EncodeChains([]kind.Chain{{Name: "finance", Steps: []kind.Step{step}}})
	if err != nil {
		return nil, err
	}
	if err := t.Do(ctx, kind.Publish, &kind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   `@id("pay") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
		Chains: chains,
	}); err != nil {
		return nil, err
	}
	const each = oversight.MaxPending - 1
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(8)
	for opened := 0; opened < pending; opened += each {
		r := new(Requester)
		b.Requesters = append(b.Requesters, r)
		g.Go(func() error { return r.open(ctx, t, min(each, pending-opened)) })
	}
	return b, g.Wait()
}

// open registers the agent and opens n requests under one signature.
func (r *Requester) open(ctx context.Context, t *Tenant, n int) (err error) {
	if r.Party, err = t.Worker(ctx, nil); err != nil {
		return err
	}
	if r.Agent, err = t.Act(r.Party, t.ID); err != nil {
		return err
	}
	batch := r.Agent.NewBatch()
	body, action, err := r.payment()
	if err != nil {
		return err
	}
	for range n {
		if err := batch.Add(kind.Request, body); err != nil {
			return err
		}
	}
	signed, err := batch.Sign()
	if err != nil {
		return err
	}
	results, err := r.Agent.Send(ctx, signed)
	if err != nil {
		return err
	}
	for _, result := range results {
		if err := r.Opened(result, action); err != nil {
			return err
		}
	}
	return nil
}

// payment returns the body of a request by this agent, and the digest of its action.
func (r *Requester) payment() (body []byte, digest nhi.Digest, err error) {
	parameters := map[string]any{"amount": 12500, "currency": "USD", "payee": "Acme Corporation"}
	action, err := kind.NewAction(r.ID, "pay", "invoice", "", parameters)
	if err != nil {
		return nil, digest, err
	}
	body, err = (&kind.RequestBody{Action: *action, Rendered: action.Digest()}).Encode()
	return body, action.Digest(), err
}

// SignPayment signs a new request, and returns it with the digest of its action.
func (r *Requester) SignPayment() (*creto.Signed, nhi.Digest, error) {
	body, action, err := r.payment()
	if err != nil {
		return nil, action, err
	}
	signed, err := r.Agent.Sign(kind.Request, body)
	return signed, action, err
}

// Opened adds the result of a request to Pending.
func (r *Requester) Opened(result *creto.Result, action nhi.Digest) error {
	if err := result.Err(); err != nil {
		return fmt.Errorf("request approval: %w", err)
	}
	o, err := kind.DecodeOpened(result.Detail)
	if err != nil {
		return err
	}
	r.Pending = append(r.Pending, kind.VoteBody{Request: o.Request, ActionDigest: action, RequestDigest: o.RequestDigest})
	return nil
}

// Take removes the oldest request from Pending.
func (r *Requester) Take() kind.VoteBody {
	vote := r.Pending[0]
	r.Pending = r.Pending[1:]
	return vote
}

// SignVote signs the party's vote on a request.
func (p *Party) SignVote(vote kind.VoteBody, choice kind.Choice) (*creto.Signed, error) {
	vote.Choice = choice
	body, err := vote.Encode()
	if err != nil {
		return nil, err
	}
	return p.Agent.Sign(kind.Vote, body)
}
