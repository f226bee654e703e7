package cmdenv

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
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
)

// headsOff is the value of the setting with which nothing is remembered.
const headsOff = "off"

// headsWait bounds what the comparison may take: a cluster that does not answer is the command's own business.
const headsWait = 2 * time.Second

// headless are commands with which operators look at a cluster, or fetch what shows its state, whatever that is.
var headless = []string{"creto cluster", "creto debug", "creto dev", "creto ledger checkpoint", "creto ledger consistency", "creto ledger trust", "creto ledger audit"}

// SavesHeads reports whether commands compare and save the cluster's head. A development cluster is
// not there to stay.
func (s *Settings) SavesHeads() bool { return s.heads != headsOff && (s.heads != "" || s.Ready == nil) }

// checkHead holds the cluster's newest head against the one that the last command of this user was shown, once for each command: what
// a cluster says that has been rolled back or forked since is not to be shown or acted upon. That the cluster does not answer
// refuses nothing. Every other error does, or whoever serves the cluster could choose it: the spine is shown to everybody.
func (env *Env) checkHead(ctx context.Context, c *creto.Client) error {
	dir := env.Settings.heads
	if env.headChecked || !env.Settings.SavesHeads() {
		return nil
	}
	env.headChecked = true
	for _, p := range headless {
		if env.Command == p || strings.HasPrefix(env.Command, p+" ") {
			return nil
		}
	}
	store, err := creto.OpenHeads(dir)
	if err != nil {
		if dir == "" {
			return nil // no place to remember anything was asked for
		}
		return LocalError(err)
	}
	// The command itself needs time as well, if only to find out why nobody answers.
	ctx, cancel := context.WithTimeout(ctx, min(headsWait, env.Settings.Timeout/2))
	defer cancel()
	defer func() {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && !env.Settings.Quiet {
			env.Infof("no answer yet from %s; trying for %s (--timeout)", strings.Join(env.Settings.Addrs, ", "), env.Settings.Timeout)
		}
	}()
	pin, err := env.Settings.pinLog(ctx, c, store.Dir())
	if err != nil || pin == nil {
		return err
	}
	_, err = c.CheckHead(ctx, store, pin.trust)
	if errors.Is(err, verify.ErrUnknownLog) && pin.followRotation(ctx, c) {
		_, err = c.CheckHead(ctx, store, pin.trust)
	}
	if e, ok := errors.AsType[*creto.HeadError](err); ok && !pin.signed(e.Remembered) {
		err = creto.ErrHeadUnsigned // the evidence would not verify
	} else if ok {
		return &Failure{Code: ExitConsistency, Err: e, Hints: []string{
			"verify the evidence: creto verify " + ShellQuote(e.File) + " --trust " + ShellQuote(pin.path), e.Hint(), rollbackHint,
			"to inspect the cluster anyway, run `creto cluster status` or set CRETO_HEADS=off",
			pin.resetHint(),
		}}
	}
	switch {
	case err == nil, errors.Is(err, creto.ErrHeadNotCompared), errors.Is(err, creto.ErrHeadBusy):
		return nil
	case errors.Is(err, creto.ErrHeadDamaged):
		return LocalError(err, "rollbacks cannot be detected with this file; compare `creto ledger checkpoint` with another client's saved checkpoint, then run: rm -f "+ShellQuote(pin.headPath()))
	case errors.Is(err, creto.ErrHeadUnsigned):
		err = errors.New("the ledger's history and log key have changed since this client last saw it")
		return &Failure{Code: ExitUntrusted, Err: err, Hints: []string{pin.resetHint()}}
	case errors.Is(err, verify.ErrUnknownLog), errors.Is(err, verify.ErrSignature):
		return &Failure{Code: ExitUntrusted, Err: fmt.Errorf("the ledger's log key has changed since this client last saw it: %w", err), Hints: []string{pin.resetHint()}}
	case errors.Is(err, creto.ErrHeadsFull):
		env.Infof("cannot save the cluster's checkpoint: %v", err)
		return nil
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return LocalError(fmt.Errorf("save checkpoint: %w", err), "make "+store.Dir()+" a readable and writable directory, or set CRETO_HEADS to another one")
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

// signed reports whether a checkpoint names one of the pinned log keys.
func (p *pinned) signed(checkpoint []byte) bool {
	note, err := verify.ParseNote(checkpoint)
	return err == nil && slices.ContainsFunc(p.trust.Logs, func(l verify.TrustLog) bool {
		return slices.ContainsFunc(note.Signatures, l.Key.Matches)
	})
}

// headPath returns the file in which the head store keeps this ledger's checkpoint.
func (p *pinned) headPath() string {
	return filepath.Join(filepath.Dir(p.path), hex.EncodeToString(p.trust.LedgerID[:])+".checkpoint")
}

// resetHint says how to accept a restored ledger. The log key is saved per CA bundle and the
// checkpoint per ledger. Either one can reject the new history, so both must be removed.
func (p *pinned) resetHint() string {
	return "only if the operator confirms a restore or recovery and the fingerprint of `creto ledger trust`, " +
		"keep a copy of these files and run: rm -f " + ShellQuote(p.headPath()) + " " + ShellQuote(p.path)
}

// pinLog reads the pin of the cluster that the trust bundle or URL stands for, or makes it. nil: there is none, and none can be made now.
func (s *Settings) pinLog(ctx context.Context, c *creto.Client, dir string) (*pinned, error) {
	ca, err := boundedfile.Read(s.CA, 1<<20)
	if s.UsesURL() { // many clusters share a URL's CA
		ca = fmt.Append(nil, s.Addrs, s.Tenant)
	} else if err != nil {
		return nil, LocalError(fmt.Errorf("read trust bundle: %w", err))
	}
	sum := sha256.Sum256(ca)
	path := filepath.Join(dir, "cluster-"+hex.EncodeToString(sum[:16])+".trust")
	text, err := boundedfile.Read(path, verify.MaxTrustSize)
	if errors.Is(err, fs.ErrNotExist) {
		if text, err = logLines(ctx, c); err != nil || text == nil {
			return nil, nil //nolint:nilerr // the command itself meets what is wrong
		}
		if err := CreateFile(path, text); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, LocalError(fmt.Errorf("save log key: %w", err))
		}
		text, err = boundedfile.Read(path, verify.MaxTrustSize)
	}
	if err != nil {
		return nil, LocalError(fmt.Errorf("read saved log key: %w", err))
	}
	t, err := verify.ParseTrust(text)
	if err != nil {
		return nil, LocalError(fmt.Errorf("read saved log key: %s: %w", path, err),
			"confirm the fingerprint from `creto ledger trust` with the operator, then run: rm -f "+ShellQuote(path))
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
	pin := &verify.Trust{LedgerID: t.LedgerID, Quorum: verify.QuorumNone}
	for _, l := range t.Logs {
		ended := slices.ContainsFunc(t.Valid, func(v verify.TrustInterval) bool { return v.Name == l.Key.String() && v.To != math.MaxInt64 })
		if _, spine := verify.ClusterOf(l.Key.Name); spine && !ended {
			pin.Logs = append(pin.Logs, verify.TrustLog{Key: l.Key})
		}
	}
	if len(pin.Logs) == 0 {
		return nil, nil
	}
	return pin.Format(), nil
}
