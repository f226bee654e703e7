//go:build !js

package evidence

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// CheckRun verifies the statement about a run under the key that the ledger has for its node, and holds it against the signed
// claim. It returns what the statement says, and under which key.
func CheckRun(ctx context.Context, cl *creto.Client, tenant []byte, s *cretov1.Sandbox) (*kind.Run, nhi.KeyID, error) {
	fail := func(err error) (*kind.Run, nhi.KeyID, error) {
		return nil, nhi.KeyID{}, fmt.Errorf("verify the statement for claim %d: %w", s.GetClaim(), err)
	}
	events := cretov1.NewEventServiceClient(cl)
	report, err := events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: s.GetReportIndex()})
	if err != nil {
		return fail(err)
	}
	pk, owner, err := systemKey(ctx, cl, report.GetEvent().GetKeyId())
	if err != nil {
		return fail(err)
	}
	claim, err := events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: s.GetClaim()})
	if err != nil {
		return fail(err)
	}
	asked, err := nhi.DecodeEvent(claim.GetEvent().GetPayload())
	if err != nil {
		return fail(err)
	}
	run, err := kind.OpenStatement(ctx, pk, s.GetStatement())
	if err != nil {
		return fail(err)
	}
	if string(owner[:]) != string(s.GetNode()) {
		return fail(errors.New("the report is not signed with the node's key"))
	}
	return run, pk.ID(), run.Answers(asked, s.GetClaim(), owner)
}

// ErrUnreadable means that a receipt cannot be verified because its events are not available.
var ErrUnreadable = errors.New("your role cannot read the signed events, or they were pruned")

// CheckReceipt verifies the receipt of a long-lived sandbox with the key that the ledger has for its
// node, and checks it against the template and the creation. It returns a description of the
// receipt's evidence, and the key.
func CheckReceipt(ctx context.Context, cl *creto.Client, tenant []byte, s *cretov1.Sandbox) (string, nhi.KeyID, error) {
	fail := func(err error) (string, nhi.KeyID, error) {
		return "", nhi.KeyID{}, fmt.Errorf("verify the receipt of sandbox %d: %w", s.GetClaim(), err)
	}
	var views [3]*cretov1.EventView
	var events [3]*nhi.Event
	for i, index := range []uint64{s.GetSession().GetTemplateIndex(), s.GetClaim(), s.GetSession().GetReceiptIndex()} {
		r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index})
		switch code := status.Code(err); {
		case code == codes.PermissionDenied, code == codes.OutOfRange, err == nil && len(r.GetEvent().GetPayload()) == 0:
			return fail(ErrUnreadable)
		case err != nil:
			return fail(err)
		}
		views[i] = r.GetEvent()
		if events[i], err = nhi.DecodeEvent(views[i].GetPayload()); err != nil {
			return fail(err)
		}
	}
	key, node, err := systemKey(ctx, cl, views[2].GetKeyId())
	if err != nil {
		return fail(err)
	}
	// The caller shows what is in s, which has no statement for some roles.
	bind, shown := events[2], string(s.GetStatement())
	body, err := kind.DecodeBindBody(bind.Body)
	if err == nil && (shown != "" && shown != string(body.Statement) || string(node[:]) != string(s.GetNode())) {
		err = errors.New("the server returned a receipt or node that differs from the log's")
	}
	if err != nil {
		return fail(err)
	}
	receipt, err := sandbox.OpenReceipt(ctx, bind, key)
	if err != nil {
		return fail(err)
	}
	leaf, err := verify.DecodeLeaf(views[1].GetLeaf())
	if err != nil {
		return fail(err)
	}
	attestation, err := sandbox.Request{Template: events[0], Create: events[1], Leaf: leaf}.Check(receipt, node)
	if err != nil {
		return fail(err)
	}
	return sandbox.EvidenceText(attestation), key.ID(), nil
}

// systemKey fetches a key of the system log, whose id says whether it is the right one.
func systemKey(ctx context.Context, cl *creto.Client, id []byte) (pk *nhi.PublicKey, owner nhi.ID, err error) {
	var system nhi.ID
	r, err := cretov1.NewIdentityServiceClient(cl).GetKey(ctx, &cretov1.GetKeyRequest{Tenant: system[:], KeyId: id})
	if err != nil {
		return nil, owner, err
	}
	suite, err := nhi.ParseSuite(r.GetSuite())
	if err != nil {
		return nil, owner, err
	}
	if pk, err = nhi.ParsePublicKey(suite, r.GetPublicKey()); err != nil {
		return nil, owner, err
	}
	if got := pk.ID(); string(got[:]) != string(id) || len(r.GetOwner()) != len(owner) {
		return nil, owner, errors.New("the server returned a different key than requested")
	}
	return pk, nhi.ID(r.GetOwner()), nil
}
