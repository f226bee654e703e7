package tenant

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

// turnLimit is how long a run that has not recorded its end keeps other workstations out.
const turnLimit = 2 * time.Hour

// Turn keeps a run from overlapping with another, and from undoing what another workstation has applied.
// It does nothing before the tenant exists.
type Turn struct {
	File     *spec.File
	Recovery *recovery.Data
	// Overwrite accepts files that are behind or conflict with the console. Unlock ignores a run that has not ended.
	Overwrite, Unlock bool
	// Connect calls do with a cluster admin's connection, or else the login's.
	Connect func(ctx context.Context, do func(*creto.Client) error) error

	workstation string
	digests     map[string]string // of the inputs; nil until check has passed
	ledgerID    nhi.Digest
	restore     string
	last        record // the ledger's; zero if it has none
	seen        uint64
	lock        *flock.Flock // set from Begin to End
}

// describeWorkstation names the place of a description.
func describeWorkstation(path string) string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // the directory still tells most workstations apart
	dir, _ := filepath.Abs(filepath.Dir(path))
	return fmt.Sprintf("%s@%s:%s", name, host, dir)
}

// check compares the files with the ledger's record, and takes over the state of later runs.
func (u *Turn) check(ctx context.Context, t *session, state *State, restore string) error {
	if u.digests != nil {
		return nil
	}
	texts, err := u.File.Inputs()
	if err != nil {
		return err
	}
	digests := map[string]string{}
	for name, text := range texts {
		texts[name] = "creto/setup/input/v1 " + text
		digests[name] = u.Recovery.Digest(texts[name])
	}
	u.workstation, u.restore = describeWorkstation(u.File.Path), restore
	u.ledgerID, u.seen = nhi.Digest(t.info.GetLedgerId()), t.info.GetRead().GetTreeSize()
	last, err := t.readRecord(ctx)
	if err != nil {
		return fmt.Errorf("read the last run of setup: %w", err)
	}
	if last != nil {
		last.migrate(u.Recovery, texts)
		if err := u.follow(t, state, last, digests); err != nil {
			return err
		}
		u.last = *last
	}
	u.digests = digests
	return nil
}

func (u *Turn) follow(t *session, state *State, last *record, digests map[string]string) error {
	at := time.Unix(0, last.time).UTC()
	who := fmt.Sprintf("%q at %s", last.Workstation, at.Format("2006-01-02 15:04 UTC"))
	revision := state.Revision
	switch {
	case last.Inputs == nil:
		if revision < last.time && !u.Overwrite {
			return fmt.Errorf("setup ran elsewhere at %s, and its record was erased; make sure that these files are current, and pass --overwrite", at.Format(time.DateOnly))
		}
		return nil
	case last.Restore != u.restore: // the record is from before a restore, so the file wins
		return nil
	case last.running && last.Workstation == u.workstation: // it was interrupted, or Begin finds it running
		return nil
	case last.running && t.now().Sub(at) < turnLimit && !u.Unlock:
		return fmt.Errorf("setup is running: it was started by %s; wait for its end, or pass --unlock if it has crashed", who)
	}
	missed := last.missedBy(u.workstation, digests, revision)
	list := shortList(missed)
	switch reverted := last.revertedBy(u.workstation, digests); {
	case len(missed) > 0 && !u.Overwrite:
		return fmt.Errorf("another run has changed %s, and your copy differs; setup last ran from %s. "+
			"Copy those changes here and run setup before you make your own, or pass --overwrite to apply your files as they are", list, who)
	case len(missed) > 0:
		t.Warn(fmt.Sprintf("--overwrite replaces what other runs applied to %s", list))
	case len(reverted) > 0:
		t.Warn(fmt.Sprintf("this run undoes another workstation's change of %s; setup last ran from %s. If you did not mean to, copy that setup file and run setup again",
			shortList(reverted), who))
	}
	if revision >= last.time || last.State == nil {
		return nil
	}
	if len(missed) == 0 { // otherwise a run that is not confirmed would lift the check for the next one
		revision = last.time
	}
	return state.adopt(last.State, revision)
}

func shortList(names []string) string {
	const limit = 20
	if len(names) == 2 {
		return names[0] + " and " + names[1]
	}
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

// Begin must precede the first change. Later calls do nothing.
func (u *Turn) Begin(ctx context.Context) error {
	if u.digests == nil || u.lock != nil {
		return nil
	}
	// The ledger cannot tell a running process from an interrupted one in the same directory.
	lock := flock.New(filepath.Dir(u.File.Path), flock.SetFlag(os.O_RDONLY))
	if locked, err := lock.TryLock(); !locked && err == nil { // not every system can lock a directory
		return errors.New("setup is running in this directory; wait for its end")
	}
	if err := u.record(ctx, true); err != nil {
		return errors.Join(err, lock.Unlock())
	}
	u.lock = lock
	return nil
}

// End records the state, and lets other runs begin. If the run has failed before Begin, it does nothing.
func (u *Turn) End(ctx context.Context, failed bool) error {
	if u.digests == nil || u.lock == nil && failed {
		return nil
	}
	if u.lock != nil {
		defer u.lock.Unlock()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	if err := u.record(ctx, false); err != nil {
		return err
	}
	state, err := LoadState(u.File, u.Recovery.Tenant)
	if err != nil || state.Revision == u.last.time && reflect.DeepEqual(state.Cluster, u.last.Cluster) {
		return err
	}
	state.Revision, state.Cluster = u.last.time, u.last.Cluster
	return state.Write()
}

// record submits the inputs and the state, unless the ledger has them.
func (u *Turn) record(ctx context.Context, running bool) error {
	state, err := LoadState(u.File, u.Recovery.Tenant)
	if err != nil {
		return err
	}
	state.Revision, state.Cluster = 0, nil
	next := record{Restore: u.restore, Inputs: nextInputs(u.last.Inputs, u.workstation, u.digests), State: state, running: running}
	if next.Cluster, err = u.Recovery.Summarize(u.restore); err != nil {
		return err
	}
	known := record{Restore: u.last.Restore, Inputs: u.last.Inputs, State: u.last.State, Cluster: u.last.Cluster}
	if !running && !u.last.running && bytes.Equal(next.encode(), known.encode()) {
		return nil
	}
	next.Workstation = u.workstation
	if len(next.encode()) > nhi.MaxAddendumBytes { // other workstations then rely on their own creto.state
		next.State = nil
	}
	submit := u.submit
	if !u.Recovery.HasKeys() {
		submit = u.submitWithLogin
	}
	r, err := submit(ctx, next.encode(), running)
	if outcome, _ := creto.Outcome(err); outcome == verify.OutcomeConflict {
		return errors.New("setup has run on another workstation since this run began; run setup again")
	} else if err != nil {
		return fmt.Errorf("record this run in the ledger: %w", err)
	}
	next.setTime(r.Time.UnixNano())
	u.last, u.seen = next, r.Index+1
	return nil
}

// submit signs as the authority. During a rotation, the ledger can still have its previous key.
func (u *Turn) submit(ctx context.Context, record []byte, running bool) (r *creto.Result, _ error) {
	addendum, digest := approvalapi.NewAddendum(record)
	raw, err := (&setuprun.Body{Seen: u.seen, Record: digest, Running: running}).Encode()
	if err != nil {
		return nil, err
	}
	err = u.Connect(ctx, func(client *creto.Client) (err error) {
		for _, file := range u.Recovery.KeysOf(u.Recovery.Authority) {
			key, keyErr := file.Private()
			if keyErr != nil {
				return keyErr
			}
			authority, agentErr := creto.NewAgent(creto.AgentConfig{Client: client, Tenant: u.Recovery.Tenant, ID: file.ID, Signer: key, LedgerID: u.ledgerID})
			if agentErr != nil {
				return agentErr
			}
			r, err = authority.Do(ctx, setuprun.Kind, raw, creto.WithSaltedAddendum(addendum))
			if outcome, _ := creto.Outcome(err); err == nil || outcome == verify.OutcomeConflict || creto.Unavailable(err) {
				break
			}
		}
		return err
	})
	return r, err
}
