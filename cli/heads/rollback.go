package heads

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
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
// It is for commands that must keep working after a restore. Unlike Check, it pins no key and
// believes a cluster that declares a restore after that head. It keeps the head of the abandoned history
// as evidence, and continues in a subdirectory. restored is true the first time that it does so.
func Compare(ctx context.Context, c *creto.Client, root string) (restored bool, _ error) {
	r, err := cretov1.NewLedgerServiceClient(c).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return false, err
	}
	trust, err := verify.ParseTrust([]byte(r.GetTrust()))
	if err != nil {
		return false, err
	}
	trust.Quorum = verify.QuorumNone // the nodes can have changed since the saved head
	for dir, skipped := root, false; ; dir = filepath.Join(dir, "restored") {
		store, err := creto.OpenHeads(dir)
		if err != nil {
			return false, err
		}
		saved, err := store.Head(trust.LedgerID)
		if err != nil {
			return false, err
		}
		dir = store.Dir()
		name := filepath.Join(dir, hex.EncodeToString(trust.LedgerID[:]))
		seen, _ := boundedfile.Read(name+".restore", 1<<16) // without it, the cluster's restore is believed
		if predatesRestore(saved, trust, string(seen)) {
			skipped = true
			continue
		}
		_, err = c.CheckHead(ctx, store, trust)
		if _, contradicts := errors.AsType[*creto.HeadError](err); contradicts || errors.Is(err, creto.ErrHeadUnsigned) {
			return false, &RollbackError{Err: err, Head: name + ".checkpoint"}
		}
		if errors.Is(err, creto.ErrHeadDamaged) {
			err = fmt.Errorf("%w; delete that file", err)
		}
		if restore := lastRestore(trust); err == nil && restore != string(seen) {
			err = durable.Replace(name+".restore", []byte(restore), durable.Private)
		}
		restored, skipped = restored || skipped && saved == nil, false
		// A later head can be below this one, if the user has deleted the abandoned one since.
		if _, missing := os.Stat(filepath.Join(dir, "restored")); err != nil || missing != nil {
			return restored, err
		}
	}
}

// lastRestore names a cluster's last restore by the log key that it has made, or returns "".
func lastRestore(trust *verify.Trust) string {
	i := slices.IndexFunc(trust.Logs, func(l verify.TrustLog) bool { return endedByRestore(l, trust) })
	if i < 1 { // the newest key is the first
		return ""
	}
	return trust.Logs[i-1].Key.String()
}

func endedByRestore(l verify.TrustLog, trust *verify.Trust) bool {
	return slices.ContainsFunc(trust.Until, func(u verify.TrustUntil) bool { return u.Log == l.Key.String() })
}

// predatesRestore reports whether a restore has ended a checkpoint's log key. A key from after the
// restore's backup is not in the trust file, and neither is one that a rollback has lost. seen tells them
// apart: it is the lastRestore of the time when this machine last compared that checkpoint.
func predatesRestore(checkpoint []byte, trust *verify.Trust, seen string) bool {
	note, err := verify.ParseNote(checkpoint)
	if err != nil {
		return false
	}
	known := false
	for _, l := range trust.Logs {
		if slices.ContainsFunc(note.Signatures, l.Key.Matches) {
			if known = true; !endedByRestore(l, trust) {
				return false
			}
		}
	}
	restore := lastRestore(trust)
	return known || restore != "" && restore != seen
}
