// Package heads saves the last checkpoint that a user saw, to detect a cluster that was rolled back or forked.
package heads

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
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
	"github.com/creto-systems/creto/server/datadir"
)

// Check compares the cluster's newest head with the one that this user last saw, which is saved in dir.
// A cluster that does not answer passes. Every other error is returned, because whoever serves the
// cluster could choose it. cluster returns what identifies the cluster, such as its trust bundle.
func Check(ctx context.Context, c *creto.Client, dir string, cluster func() ([]byte, error), infof func(string, ...any)) error {
	store, err := creto.OpenHeads(dir)
	if err != nil {
		if dir == "" {
			return nil // no place to remember anything was asked for
		}
		return exit.LocalError(err)
	}
	pin, err := pinLog(ctx, c, store.Dir(), cluster)
	if err != nil || pin == nil {
		return err
	}
	head, err := c.CheckHead(ctx, store, pin.trust)
	if errors.Is(err, verify.ErrUnknownLog) && pin.followRotation(ctx, c) {
		head, err = c.CheckHead(ctx, store, pin.trust)
	}
	if err == nil && head.Trust != nil && (head.Trust != pin.trust || pin.trust.Quorum != verify.QuorumNone) {
		pin.save(head.Trust) // the cluster was restored, or the user has replaced the pin with a trust file
	}
	if err == nil && head.Restore != nil {
		infof("note: %s", head.Restore)
	}
	if e, ok := errors.AsType[*creto.HeadError](err); ok && !pin.signed(e.Remembered) {
		err = creto.ErrHeadUnsigned // the evidence would not verify
	} else if ok {
		return &exit.Failure{Code: exit.Consistency, Err: e, Hints: []string{
			"verify the evidence: creto verify " + shellword.Quote(e.File) + " --trust " + shellword.Quote(pin.path), e.Hint(), rollbackHint,
			"to inspect the cluster anyway, run `creto cluster status` or set CRETO_HEADS=off",
			pin.resetHint(),
		}}
	}
	switch {
	case err == nil, errors.Is(err, creto.ErrHeadNotCompared), errors.Is(err, creto.ErrHeadBusy):
		return nil
	case errors.Is(err, creto.ErrRestoreUnconfirmed):
		return &exit.Failure{Code: exit.Untrusted, Err: err, Hints: []string{
			"to use the operators' trust.txt, run: cp trust.txt " + shellword.Quote(pin.path),
			"the saved checkpoint is " + shellword.Quote(headPath(store.Dir(), pin.trust)),
		}}
	case errors.Is(err, creto.ErrHeadDamaged):
		return exit.LocalError(err, "rollbacks cannot be detected with this file; compare `creto ledger checkpoint` with another client's saved checkpoint, then run: rm -f "+shellword.Quote(headPath(store.Dir(), pin.trust)))
	case errors.Is(err, creto.ErrHeadUnsigned):
		err = errors.New("the ledger's history and log key have changed since this client last saw it")
		return &exit.Failure{Code: exit.Untrusted, Err: err, Hints: []string{pin.resetHint()}}
	case errors.Is(err, verify.ErrUnknownLog), errors.Is(err, verify.ErrSignature):
		return &exit.Failure{Code: exit.Untrusted, Err: fmt.Errorf("the ledger's log key has changed since this client last saw it: %w", err), Hints: []string{pin.resetHint()}}
	case errors.Is(err, creto.ErrHeadsFull):
		infof("cannot save the cluster's checkpoint: %v", err)
		return nil
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return exit.LocalError(fmt.Errorf("save checkpoint: %w", err), "make "+store.Dir()+" a readable and writable directory, or set CRETO_HEADS to another one")
	}
	return fmt.Errorf("compare the cluster's checkpoint with the saved one: %w", err)
}

// pinned is a trust file of nothing but the ledger's id and its log key, as they were when the cluster was first seen. It asks for no
// cosigners: a head is held against what the same key has signed before, and so the nodes may change.
type pinned struct {
	path  string
	trust *verify.Trust
}

// followRotation adds the log keys that the pinned ones have signed as their successors, and reports
// whether there were any. If the pin cannot be saved, the next command follows the rotation again.
func (p *pinned) followRotation(ctx context.Context, c *creto.Client) bool {
	r, err := cretov1.NewLedgerServiceClient(c).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil || !p.trust.FollowHandovers(r.GetLogKeyHandovers()) {
		return false
	}
	_ = datadir.ReplaceFile(p.path, p.trust.Format(), 0o600)
	return true
}

// save replaces the pin with a trust file's log keys. After a failure, the next command tries again.
func (p *pinned) save(t *verify.Trust) {
	if text := formatPin(t); text != nil {
		_ = datadir.ReplaceFile(p.path, text, 0o600)
	}
}

// signed reports whether a checkpoint names one of the pinned log keys.
func (p *pinned) signed(checkpoint []byte) bool {
	note, err := verify.ParseNote(checkpoint)
	return err == nil && slices.ContainsFunc(p.trust.Logs, func(l verify.TrustLog) bool {
		return slices.ContainsFunc(note.Signatures, l.Key.Matches)
	})
}

// headPath returns the file in which a head store keeps a ledger's checkpoint.
func headPath(dir string, trust *verify.Trust) string {
	return filepath.Join(dir, hex.EncodeToString(trust.LedgerID[:])+".checkpoint")
}

// resetHint says how to accept a history that no admin has signed. The log key is saved per CA bundle and the
// checkpoint per ledger. Either one can reject the new history, so both must be removed.
func (p *pinned) resetHint() string {
	return "only if the operator keeps the cluster as it is and confirms the fingerprint of `creto ledger trust`, " +
		"keep a copy of these files and run: rm -f " + shellword.Quote(headPath(filepath.Dir(p.path), p.trust)) + " " + shellword.Quote(p.path)
}

// pinLog reads the pin of the cluster that the trust bundle or URL stands for, or makes it. nil: there is none, and none can be made now.
func pinLog(ctx context.Context, c *creto.Client, dir string, cluster func() ([]byte, error)) (*pinned, error) {
	ca, err := cluster()
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read trust bundle: %w", err))
	}
	sum := sha256.Sum256(ca)
	path := filepath.Join(dir, "cluster-"+hex.EncodeToString(sum[:16])+".trust")
	text, err := boundedfile.Read(path, verify.MaxTrustSize)
	if errors.Is(err, fs.ErrNotExist) {
		if text, err = logLines(ctx, c); err != nil || text == nil {
			return nil, nil //nolint:nilerr // the command itself meets what is wrong
		}
		if err := durable.CreateFile(path, text); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, exit.LocalError(fmt.Errorf("save log key: %w", err))
		}
		text, err = boundedfile.Read(path, verify.MaxTrustSize)
	}
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read saved log key: %w", err))
	}
	t, err := verify.ParseTrust(text)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read saved log key: %s: %w", path, err),
			"confirm the fingerprint from `creto ledger trust` with the operator, then run: rm -f "+shellword.Quote(path))
	}
	return &pinned{path, t}, nil
}

// logLines are the lines of the cluster's trust file that say which ledger it is and which key signs it.
func logLines(ctx context.Context, c *creto.Client) ([]byte, error) {
	r, err := cretov1.NewLedgerServiceClient(c).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return nil, err
	}
	t, err := verify.ParseTrust([]byte(r.GetTrust()))
	if err != nil {
		return nil, err
	}
	return formatPin(t), nil
}

// formatPin returns nil if a trust file has no current log key.
func formatPin(t *verify.Trust) []byte {
	pin := &verify.Trust{LedgerID: t.LedgerID, Quorum: verify.QuorumNone}
	for _, l := range t.Logs {
		ended := slices.ContainsFunc(t.Valid, func(v verify.TrustInterval) bool { return v.Name == l.Key.String() && v.To != math.MaxInt64 })
		if _, spine := verify.ClusterOf(l.Key.Name); spine && !ended {
			pin.Logs = append(pin.Logs, verify.TrustLog{Key: l.Key})
		}
	}
	if len(pin.Logs) == 0 {
		return nil
	}
	return pin.Format()
}
