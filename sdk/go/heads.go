package creto

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/adminhistory"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// HeadFault says how a cluster contradicts the head that is remembered of its ledger.
type HeadFault string

// The faults.
const (
	// HeadForked: two heads that cannot both be true. HeadError.File is fork evidence, which anybody can check.
	HeadForked HeadFault = "forked"
	// HeadRolledBack: the cluster does not have, or does not show to be part of its history, what it has published before.
	// HeadError.File is the head that was published, which anybody can check, and holds against what the cluster shows now.
	HeadRolledBack HeadFault = "rolled back"
)

// HeadError means that a cluster shows another history than it has shown before. Nothing it answers is to be relied on.
type HeadError struct {
	Fault      HeadFault
	File       string // evidence, in the store's folder
	Remembered []byte // checkpoint note
	Shown      []byte // checkpoint note; nil if the cluster shows none
	Err        error
}

// Error says what differs and where the evidence lies.
func (e *HeadError) Error() string {
	return fmt.Sprintf("the ledger was %s since it was last seen: %v; evidence in %s", e.Fault, e.Err, e.File)
}

// Unwrap returns what was found.
func (e *HeadError) Unwrap() error { return e.Err }

// Hint says what to do.
func (e *HeadError) Hint() string {
	return "stop relying on this cluster, keep the evidence and the trust file, and show both to an auditor; `creto verify` checks them"
}

// What else can be wrong with a head; match it with errors.Is. None of these accuses anybody.
var (
	// ErrHeadNotCompared: the cluster could not be asked, or not in time.
	ErrHeadNotCompared = errors.New("could not compare the cluster's checkpoint with the saved one")
	// ErrHeadUnsigned: the cluster shows another history, which no key of the trust file answers for.
	ErrHeadUnsigned = errors.New("the ledger differs from the one seen before and is not signed by a key in the trust file")
	// ErrHeadDamaged: the file of the remembered head is not what was written. Until it is removed, nothing can be compared.
	ErrHeadDamaged = errors.New("the saved checkpoint is corrupt")
	// ErrHeadBusy: other processes moved on what is remembered, each time that the cluster had been found to extend it.
	ErrHeadBusy = errors.New("other processes keep updating the saved checkpoint")
	// ErrRestoreUnconfirmed: the admins whom this client last saw have not signed the cluster's restore. Its new trust file confirms it.
	ErrRestoreUnconfirmed = adminhistory.ErrUnconfirmed
)

// Head is a published head of a ledger's spine.
type Head struct {
	Size uint64 // epochs
	Root nhi.Digest
	Note []byte // the checkpoint

	Trust   *verify.Trust // that endorses it: the one given to CheckHead, or its successor after a restore
	Restore *Restore      // set only by the call that accepts a restore
}

// CheckHead asks the cluster for its newest published head and holds it against the one that the store remembers of this ledger:
// the trust file has to endorse it, and one of the two has to be proven a prefix of the other. The larger one is remembered. It
// returns a *HeadError if the cluster contradicts what it has shown before, and a zero Head if nothing is published yet and nothing
// was. Any other error but ErrHeadNotCompared, ErrHeadBusy and ErrHeadsFull is a reason, too, to rely on nothing: whoever serves a
// cluster could choose it. Call it once when a client starts, and then as often as a rollback should be noticed.
//
// A restore or recovery since the remembered head is no contradiction if the admins whom the store
// last saw have signed it. The trust file can then be from before it. Any other restore needs the
// restored cluster's trust file, and fails with ErrRestoreUnconfirmed without it.
func (c *Client) CheckHead(ctx context.Context, s *HeadStore, t *verify.Trust) (Head, error) {
	for range maxHeadRetries {
		before, err := s.Head(t.LedgerID)
		if err != nil {
			return Head{}, err
		}
		// What is remembered is read before the cluster is asked, so that an honest cluster's answer is not older than it.
		resp, err := cretov1.NewLedgerServiceClient(c).GetHeads(ctx, &cretov1.GetHeadsRequest{})
		if err != nil {
			return Head{}, notCompared(fmt.Errorf("get latest checkpoint: %w", err))
		}
		k := &headCheck{client: c, store: s, trust: t}
		next, grown, err := k.check(ctx, before, resp.GetSpineCheckpoint())
		if err != nil && !errors.Is(err, ErrHeadNotCompared) && !errors.Is(err, ErrHeadDamaged) {
			next, grown, err = k.followRestore(ctx, before, resp.GetSpineCheckpoint(), err)
		}
		if next.Note != nil {
			next.Trust = k.trust
		}
		if next.Note != nil && err == nil {
			err = k.saveAdmins(ctx, t, before)
		}
		if err != nil || !grown {
			return next, err
		}
		ok, err := s.replaceHead(ctx, t.LedgerID, before, next.Note)
		if err != nil || ok {
			return next, err
		}
	}
	return Head{}, fmt.Errorf("check head: %w", ErrHeadBusy)
}

// notCompared marks the errors of a cluster that cannot be asked now.
func notCompared(err error) error {
	if !unasked(err) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrHeadNotCompared, err)
}

// unasked says whether an error means that a cluster cannot be asked now. That it refuses to answer is none of them: it has just
// shown a head to the same caller.
func unasked(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.ResourceExhausted:
		return true
	}
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// headCheck is one comparison.
type headCheck struct {
	client *Client
	store  *HeadStore
	trust  *verify.Trust

	old, next Head
}

func parseHead(raw []byte) (Head, *verify.Note, error) {
	n, err := verify.ParseNote(raw)
	if err != nil {
		return Head{}, nil, err
	}
	cp, err := verify.ParseCheckpoint(n.Text)
	if err != nil {
		return Head{}, nil, err
	}
	if _, ok := verify.ClusterOf(cp.Origin); !ok {
		return Head{}, nil, fmt.Errorf("a checkpoint of %q, not of a spine", cp.Origin)
	}
	return Head{Size: cp.Size, Root: cp.Root, Note: raw}, n, nil
}

// check returns the head that holds, and whether it is a new one to be remembered.
func (k *headCheck) check(ctx context.Context, before, shown []byte) (Head, bool, error) {
	var old Head
	if before != nil {
		var err error
		if old, err = k.remembered(before); err != nil {
			return Head{}, false, fmt.Errorf("%w: %s: %w", ErrHeadDamaged, k.store.path(k.trust.LedgerID), err)
		}
	}
	if len(shown) == 0 {
		if before == nil {
			return Head{}, false, nil
		}
		// A node that has just started may not know what is published; what it holds it can prove.
		return old, false, k.holds(ctx, old)
	}
	next, note, err := parseHead(shown)
	if err != nil {
		return Head{}, false, fmt.Errorf("read head: %w", err)
	}
	if before != nil {
		// A contradiction is looked for before the quorum is: a head that the log key alone has signed is evidence, too.
		if err := k.compare(ctx, old, next); err != nil {
			return Head{}, false, err
		}
	}
	if _, err := k.trust.Endorse(note); err != nil {
		return Head{}, false, fmt.Errorf("check head: %w", err)
	}
	if before != nil && next.Size <= old.Size {
		return old, false, nil
	}
	return next, true, nil
}

// remembered reads the head that was kept. That its log signature still holds shows that the file is what was written.
func (k *headCheck) remembered(raw []byte) (Head, error) {
	old, note, err := parseHead(raw)
	if err != nil {
		return Head{}, err
	}
	for _, s := range note.Signatures {
		for _, l := range k.trust.Logs {
			if !l.Key.Matches(s) {
				continue
			}
			if _, err := l.Key.Verify(note.Text, s); err != nil {
				return Head{}, err
			}
		}
	}
	return old, nil
}

// compare proves that one of two heads is a prefix of the other, or writes evidence.
func (k *headCheck) compare(ctx context.Context, old, next Head) error {
	k.old, k.next = old, next
	small, large := old, next
	if next.Size < old.Size {
		small, large = next, old
	}
	switch {
	case small.Size == large.Size && small.Root == large.Root, small.Size == 0:
		if next.Size < old.Size {
			return k.holds(ctx, old)
		}
		return nil
	case small.Size == large.Size:
		return k.forked(old, next, nil, nil)
	}
	path, prefix, err := k.consistency(ctx, small.Size, large.Size)
	if err != nil {
		return k.unproven(old, next, err)
	}
	if verify.VerifyConsistency(small.Size, large.Size, path, small.Root, large.Root) == nil {
		return nil
	}
	// The cluster's own tree has another root at the smaller size: that is evidence if the path holds for it.
	if err := verify.VerifyConsistency(small.Size, large.Size, path, prefix, large.Root); err != nil {
		return k.unproven(old, next, fmt.Errorf("size %d is not shown to be a prefix of size %d: %w", small.Size, large.Size, err))
	}
	return k.forked(small, large, &prefix, path)
}

// holds asks the cluster, which shows nothing as new as what is remembered, to show that it has that at all.
func (k *headCheck) holds(ctx context.Context, old Head) error {
	_, root, err := k.consistency(ctx, old.Size, old.Size)
	if err == nil && root != old.Root {
		err = fmt.Errorf("the cluster has a different root at size %d", old.Size)
	}
	if err != nil {
		return k.unproven(old, Head{}, err)
	}
	return nil
}

// consistency asks for the path between two sizes of the spine and its root at the smaller one.
func (k *headCheck) consistency(ctx context.Context, from, to uint64) ([]nhi.Digest, nhi.Digest, error) {
	var root nhi.Digest
	r, err := cretov1.NewLedgerServiceClient(k.client).GetConsistency(ctx, &cretov1.GetConsistencyRequest{FromSize: from, ToSize: to})
	if err != nil {
		return nil, root, err
	}
	if len(r.GetFromRoot()) != len(root) || len(r.GetHashes()) > verify.MaxProofHashes {
		return nil, root, errors.New("read response: missing root or too many proof hashes")
	}
	copy(root[:], r.GetFromRoot())
	path := make([]nhi.Digest, len(r.GetHashes()))
	for i, h := range r.GetHashes() {
		if len(h) != len(path[i]) {
			return nil, root, errors.New("read answer: a hash of the wrong length")
		}
		copy(path[i][:], h)
	}
	return path, root, nil
}

// unproven is what becomes of a head that the cluster does not connect with the remembered one: nothing yet if it cannot be
// asked, else a rollback.
func (k *headCheck) unproven(old, next Head, err error) error {
	if unasked(err) {
		return notCompared(fmt.Errorf("compare heads: %w", err))
	}
	if next.Note != nil { // what nobody has signed is nothing to accuse the cluster with
		_, note, perr := parseHead(next.Note)
		if perr == nil {
			_, perr = k.trust.Endorse(note)
		}
		if perr != nil {
			return fmt.Errorf("%w: %w", ErrHeadUnsigned, perr)
		}
	}
	what := fmt.Errorf("the cluster published size %d and now reports size %d without a consistency proof: %w", old.Size, next.Size, err)
	file := filepath.Join(k.store.dir, fmt.Sprintf("rollback-%s-%d.note", hex.EncodeToString(k.trust.LedgerID[:8]), old.Size))
	if err := durable.ReplaceAndSync(file, old.Note, durable.Private); err != nil {
		return errors.Join(what, fmt.Errorf("write evidence: %w", err))
	}
	return &HeadError{Fault: HeadRolledBack, File: file, Remembered: old.Note, Shown: next.Note, Err: what}
}

// forked writes fork evidence. If nobody can be blamed by the trust file it is none, and the error matches ErrHeadUnsigned.
func (k *headCheck) forked(small, large Head, prefix *nhi.Digest, path []nhi.Digest) error {
	file, err := (&verify.ForkFile{LedgerID: k.trust.LedgerID, First: small.Note, Second: large.Note, Prefix: prefix, Path: path}).Encode()
	if err != nil {
		return err
	}
	_, verdict := verify.VerifyForkFile(file, k.trust, verify.Options{})
	if f, ok := errors.AsType[*verify.Failure](verdict); !ok || f.ExitCode != verify.ExitConsistency {
		return fmt.Errorf("%w: size %d conflicts with the saved checkpoint, but the evidence does not verify: %w", ErrHeadUnsigned, large.Size, verdict)
	}
	name := filepath.Join(k.store.dir, fmt.Sprintf("fork-%s-%d-%d-%s.creto-proof", hex.EncodeToString(k.trust.LedgerID[:8]), small.Size, large.Size, hex.EncodeToString(large.Root[:4])))
	if err := durable.ReplaceAndSync(name, file, durable.Private); err != nil {
		return errors.Join(verdict, fmt.Errorf("write evidence: %w", err))
	}
	return &HeadError{Fault: HeadForked, File: name, Remembered: k.old.Note, Shown: k.next.Note, Err: verdict}
}
