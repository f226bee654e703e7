package cmdenv

import (
	"context"
	"crypto/ed25519"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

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
	return "only if the operator keeps the cluster as it is, keep a copy of this file and run: rm -f " + ShellQuote(e.Head)
}

// Failure returns the error with its exit code and hints.
func (e *RollbackError) Failure() error {
	return &Failure{Code: ExitConsistency, Err: e, Hints: []string{rollbackHint, e.KeepHint()}}
}

// CompareHead compares the cluster's head with the saved one, and saves it. It returns a *RollbackError
// for a contradiction. Any other error means that nothing was compared.
//
// It is for commands that must keep working after a restore. Unlike checkHead, it pins no key and
// believes a cluster that declares a restore after that head. It keeps the head of the abandoned history
// as evidence, and continues in a subdirectory. restored is true the first time that it does so.
func (s *Settings) CompareHead(ctx context.Context, c *creto.Client) (restored bool, _ error) {
	r, err := cretov1.NewLedgerServiceClient(c).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return false, err
	}
	trust, err := verify.ParseTrust([]byte(r.GetTrust()))
	if err != nil {
		return false, err
	}
	trust.Quorum = verify.QuorumNone // the nodes can have changed since the saved head
	for dir, skipped := s.heads, false; ; dir = filepath.Join(dir, "restored") {
		store, err := creto.OpenHeads(dir)
		if err != nil {
			return false, err
		}
		saved, err := store.Head(trust.LedgerID)
		if err != nil {
			return false, err
		}
		if dir = store.Dir(); predatesRestore(saved, trust) {
			skipped = true
			continue
		}
		file := filepath.Join(store.Dir(), hex.EncodeToString(trust.LedgerID[:])+".checkpoint")
		_, err = c.CheckHead(ctx, store, trust)
		if _, contradicts := errors.AsType[*creto.HeadError](err); contradicts || errors.Is(err, creto.ErrHeadUnsigned) {
			return false, &RollbackError{Err: err, Head: file}
		}
		if errors.Is(err, creto.ErrHeadDamaged) {
			err = fmt.Errorf("%w; delete that file", err)
		}
		restored, skipped = restored || skipped && saved == nil, false
		// A later head can be below this one, if the user has deleted the abandoned one since.
		if _, missing := os.Stat(filepath.Join(dir, "restored")); err != nil || missing != nil {
			return restored, err
		}
	}
}

// predatesRestore reports whether a restore has ended a checkpoint's log key. A key from after the
// restore's backup is not in the trust file, and neither is one that a rollback has lost. Only the
// checkpoint's time tells them apart.
func predatesRestore(checkpoint []byte, trust *verify.Trust) bool {
	note, err := verify.ParseNote(checkpoint)
	if err != nil {
		return false
	}
	ended := func(key string) bool {
		return slices.ContainsFunc(trust.Until, func(u verify.TrustUntil) bool { return u.Log == key })
	}
	known := false
	for _, l := range trust.Logs {
		if slices.ContainsFunc(note.Signatures, l.Key.Matches) {
			if known = true; !ended(l.Key.String()) {
				return false
			}
		}
	}
	// The interval of a key ends a minute after its restore, which allows for the hosts' clocks.
	return known || slices.ContainsFunc(trust.Valid, func(v verify.TrustInterval) bool { return ended(v.Name) && cosignedBefore(note, v.To) })
}

// cosignedBefore reports whether a checkpoint has a cosignature from before a time in POSIX seconds.
// It verifies none, because this machine did so when it saved the checkpoint.
func cosignedBefore(note *verify.Note, limit int64) bool {
	return slices.ContainsFunc(note.Signatures, func(s verify.NoteSignature) bool {
		// A log key's signature is the shortest. A cosignature starts with its time.
		return len(s.Blob) > ed25519.SignatureSize && binary.BigEndian.Uint64(s.Blob) < uint64(limit)
	})
}
