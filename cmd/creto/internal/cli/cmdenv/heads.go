package cmdenv

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// headsOff is the value of the setting with which nothing is remembered.
const headsOff = "off"

// headsWait bounds what the comparison may take: a cluster that does not answer is the command's own business.
const headsWait = 2 * time.Second

// headless are commands with which operators look at a cluster, or fetch what shows its state, whatever that is.
var headless = []string{"creto cluster", "creto debug", "creto dev", "creto ledger checkpoint", "creto ledger consistency", "creto ledger trust", "creto ledger audit"}

// checkHead holds the cluster's newest head against the one that the last command of this user was shown, once for each command: what
// a cluster says that has been rolled back or forked since is not to be shown or acted upon. That the cluster does not answer
// refuses nothing. Every other error does, or whoever serves the cluster could choose it: the spine is shown to everybody.
func (env *Env) checkHead(ctx context.Context, c *creto.Client) error {
	dir := env.Settings.heads
	if env.headChecked || dir == headsOff || dir == "" && env.Settings.Ready != nil { // a development cluster is not there to stay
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
	pin, err := env.pinLog(ctx, c, store.Dir())
	if err != nil || pin == nil {
		return err
	}
	_, err = c.CheckHead(ctx, store, pin.trust)
	if e, ok := errors.AsType[*creto.HeadError](err); ok {
		return &Failure{Code: ExitConsistency, Err: e, Hints: []string{
			"anybody can check the evidence: creto verify " + e.File + " --trust " + pin.path, e.Hint(),
			"to look at the cluster all the same: creto cluster status, or CRETO_HEADS=off",
		}}
	}
	switch {
	case err == nil, errors.Is(err, creto.ErrHeadNotCompared), errors.Is(err, creto.ErrHeadBusy):
		return nil
	case errors.Is(err, creto.ErrHeadDamaged):
		return LocalError(err, "what this cluster has shown before cannot be held against it any more: ask others for the head they remember, then remove the file")
	case errors.Is(err, creto.ErrHeadUnsigned), errors.Is(err, verify.ErrUnknownLog), errors.Is(err, verify.ErrSignature):
		return &Failure{Code: ExitUntrusted, Err: fmt.Errorf("the ledger is signed with another log key than when it was first seen: %w", err), Hints: []string{
			"a ledger that was restored has a new log key: compare the twelve words of `creto ledger trust` with the operator's, then remove " + pin.path}}
	case errors.Is(err, creto.ErrHeadsFull):
		env.Infof("the cluster's head is not remembered: %v", err)
		return nil
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return LocalError(fmt.Errorf("remember head: %w", err), "make "+store.Dir()+" a folder that can be read and written, or name another one with CRETO_HEADS")
	}
	return fmt.Errorf("compare the cluster's head with the remembered one: %w", err)
}

// pinned is a trust file of nothing but the ledger's id and its log key, as they were when the cluster was first seen. It asks for no
// cosigners: a head is held against what the same key has signed before, and so the nodes may change.
type pinned struct {
	path  string
	trust *verify.Trust
}

// pinLog reads the pin of the cluster that the trust bundle stands for, or makes it. nil: there is none, and none can be made now.
func (env *Env) pinLog(ctx context.Context, c *creto.Client, dir string) (*pinned, error) {
	ca, err := ReadBounded(env.Settings.CA, 1<<20)
	if err != nil {
		return nil, LocalError(fmt.Errorf("read trust bundle: %w", err))
	}
	sum := sha256.Sum256(ca)
	path := filepath.Join(dir, "cluster-"+hex.EncodeToString(sum[:16])+".trust")
	text, err := ReadBounded(path, verify.MaxTrustSize)
	if errors.Is(err, fs.ErrNotExist) {
		if text, err = logLines(ctx, c); err != nil || text == nil {
			return nil, nil //nolint:nilerr // the command itself meets what is wrong
		}
		if err := CreateFile(path, text); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, LocalError(fmt.Errorf("remember log key: %w", err))
		}
		text, err = ReadBounded(path, verify.MaxTrustSize)
	}
	if err != nil {
		return nil, LocalError(fmt.Errorf("read remembered log key: %w", err))
	}
	t, err := verify.ParseTrust(text)
	if err != nil {
		return nil, LocalError(fmt.Errorf("read remembered log key: %s: %w", path, err), "remove the file if it is damaged; what was remembered of the cluster is then held against nothing")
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
	for _, l := range t.Logs { // the newest first
		if _, spine := verify.ClusterOf(l.Key.Name); spine {
			return (&verify.Trust{LedgerID: t.LedgerID, Logs: []verify.TrustLog{{Key: l.Key}}, Quorum: verify.QuorumNone}).Format(), nil
		}
	}
	return nil, nil
}
