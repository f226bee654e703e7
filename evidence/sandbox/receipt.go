package sandbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/sandbox/kind"
)

// OpenReceipt verifies the receipt in a sandbox.bind event with the key that signed the event.
func OpenReceipt(ctx context.Context, bind *nhi.Event, key *nhi.PublicKey) (*kind.Receipt, error) {
	body, err := kind.DecodeBindBody(bind.Body)
	if err != nil {
		return nil, err
	}
	r, err := body.Open(ctx, key)
	switch {
	case err != nil:
		return nil, err
	case r.Node != bind.Agent.String():
		return nil, errors.New("the receipt was issued by another node")
	case r.Ledger != fmt.Sprintf("%x", bind.LedgerID) || r.Tenant != bind.Tenant.String() || r.Account != bind.Account.String():
		return nil, errors.New("the receipt names another ledger, tenant or account than its event")
	}
	return r, nil
}

// ExplainStatement marks the error of a node's statement that cannot be decoded. It leaves a bad
// signature or a mismatch as it is.
func ExplainStatement(err error) error {
	_, undecoded := errors.AsType[*canon.Error](err)
	if _, invalid := errors.AsType[*kind.InvalidError](err); invalid || undecoded {
		return container.Uninterpreted(err)
	}
	return err
}

// Request is what a receipt must answer.
type Request struct {
	Template *nhi.Event
	Create   *nhi.Event
	Leaf     *verify.Leaf // of Create
}

// Check compares a verified receipt of a node with the request, and verifies the receipt's
// evidence. The attestation is nil for software evidence.
func (q Request) Check(r *kind.Receipt, node nhi.ID) (*kind.Attestation, error) {
	template, err := kind.DecodeTemplateBody(q.Template.Body)
	if err != nil {
		return nil, container.Uninterpreted(err)
	}
	create, err := kind.DecodeCreateBody(q.Create.Body)
	if err != nil {
		return nil, container.Uninterpreted(err)
	}
	// The ledger may assign stronger isolation than was asked for.
	class, err := kind.ParseClass(r.Isolation)
	if err != nil {
		return nil, container.Uninterpreted(err)
	}
	err = r.Meets(kind.NewReceipt(q.Create.LedgerID, q.Create.Tenant, &kind.Assignment{
		Claim: q.Leaf.Index, Agent: q.Create.Agent, Link: q.Create.Link, Account: q.Create.Account, Node: node, PolicyEpoch: q.Leaf.Epochs.Policy,
		Template: create.Template, TemplateID: template.ID(), Image: template.Digest, Class: max(class, create.Class, template.Class),
		Resources: create.Resources.Or(template.Resources), Network: create.Network, Secrets: create.Secrets,
	}))
	if err == nil {
		err = r.Satisfies(template)
	}
	if err != nil {
		return nil, err
	}
	attestation, err := r.Attestation(template)
	return attestation, container.BrokenRule(ExplainStatement(err))
}
