package heads

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const rollbackHint = "if a host has returned to a snapshot, later kill switches, revocations and used approvals are undone; " +
	"its operator follows docs/runbooks/restore.md#after-a-rollback"

// A RollbackError means that the cluster contradicts the head that this machine has saved.
type RollbackError struct {
	Err  error
	Head string // the file of the saved head
}

func (e *RollbackError) Error() string { return e.Err.Error() }

// KeepHint says how to go on with the cluster as it is.
func (e *RollbackError) KeepHint() string {
	return "only if the operator keeps the cluster as it is, keep a copy of this file and run: rm -f " + shellword.Quote(e.Head)
}

// Failure returns the error with its exit code and hints.
func (e *RollbackError) Failure() error {
	return &exit.Failure{Code: exit.Consistency, Err: e, Hints: []string{rollbackHint, e.KeepHint()}}
}

// Compare compares the cluster's head with the saved one, and saves it. It returns a *RollbackError
// for a contradiction. Any other error means that nothing was compared.
//
// Unlike Check, it pins no key. It returns a restore that it has accepted, or nil. isOperator
// means that c trusts only the CA in the recovery file, so the cluster's own trust file confirms a restore.
func Compare(ctx context.Context, c *creto.Client, dir string, isOperator bool) (*creto.Restore, error) {
	r, err := cretov1.NewLedgerServiceClient(c).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return nil, err
	}
	trust, err := verify.ParseTrust([]byte(r.GetTrust()))
	if err != nil {
		return nil, err
	}
	logKeys := *trust
	logKeys.Quorum = verify.QuorumNone // the nodes can have changed since the saved head
	store, err := creto.OpenHeads(dir)
	if err != nil {
		return nil, err
	}
	head, err := c.CheckHead(ctx, store, &logKeys)
	if isOperator && errors.Is(err, creto.ErrRestoreUnconfirmed) {
		head, err = c.CheckHead(ctx, store, trust)
	}
	_, contradicts := errors.AsType[*creto.HeadError](err)
	switch {
	case contradicts, errors.Is(err, creto.ErrHeadUnsigned), errors.Is(err, creto.ErrRestoreUnconfirmed):
		return nil, &RollbackError{Err: err, Head: headPath(store.Dir(), trust)}
	case errors.Is(err, creto.ErrHeadDamaged):
		return nil, fmt.Errorf("%w; delete that file", err)
	}
	return head.Restore, err
}
