package verify

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// ForkFile is the content of a fork-evidence file: two checkpoints of one log that cannot both be true. At equal sizes their roots
// differ. At different sizes the file has the root that the second's own tree had at the first's size, with the proof of it: whoever
// served the second's tree has given it away.
type ForkFile struct {
	LedgerID nhi.Digest   `cbor:"1,keyasint"`
	First    []byte       `cbor:"2,keyasint"`           // a checkpoint note, verbatim, with the signatures of whoever is accused
	Second   []byte       `cbor:"3,keyasint"`           // another of the same origin, of the same size or a larger one
	Prefix   *nhi.Digest  `cbor:"4,keyasint,omitempty"` // root at First's size of Second's tree; absent if the sizes are equal
	Path     []nhi.Digest `cbor:"5,keyasint,omitempty"` // Prefix → Second's root, as VerifyConsistency takes it
}

// Encode returns the bytes of the .creto-proof file.
func (p *ForkFile) Encode() ([]byte, error) { return encodeContainer(KindFork, p) }

// ErrNoFork is what a fork-evidence file whose heads do not contradict one another matches with errors.Is.
var ErrNoFork = errors.New("the two heads do not contradict one another")

// forkAdvice is what to do with evidence that holds.
const forkAdvice = "keep this file and your trust file, distrust everything from this cluster after the smaller head, and send both files to an " +
	"auditor and the witnesses; anyone can confirm the result offline with `creto verify`"

// VerifyForkFile verifies a fork-evidence file. It never succeeds: where the evidence holds, the *Failure has step StepConsistency,
// class ClassTampering and exit code ExitConsistency, and names the keys that have signed both heads, or one against the other that
// the quorum has signed; every other failure says why the file is no evidence. The report is never nil.
func VerifyForkFile(file []byte, t *Trust, o Options) (*Report, error) {
	r := newRun(KindFork, t, o)
	return r.failed(r.fork(file))
}

func (r *run) fork(file []byte) error {
	p, first, second, err := r.parseFork(file)
	if err != nil {
		return err
	}
	if err := r.checkLedger(p.LedgerID); err != nil {
		return err
	}
	if x := r.opt.Expect; x.Tenant != nil || x.Index != nil || x.From != nil || x.To != nil {
		return r.fail(StepAsked, ClassMismatch, ExitInclusion, fmt.Errorf("the file is about two heads of %s", first.cp.Origin))
	}
	r.ok(StepAsked, "%s at sizes %d and %d", first.cp.Origin, first.cp.Size, second.cp.Size)
	if err := p.contradicts(first.cp, second.cp); err != nil {
		return r.malformed(err)
	}
	who, err := r.blame(first, second)
	if err != nil {
		return err
	}
	if r.damaged {
		return r.fail(StepIntegrity, ClassDamaged, ExitMalformed, errors.New("the file's checksum does not match its content"))
	}
	r.ok(StepIntegrity, "the checksum matches")
	said := fmt.Errorf("two histories of %s: %s signed root %x at size %d, and root %x at size %d",
		first.cp.Origin, who, first.cp.Root, first.cp.Size, second.cp.Root, second.cp.Size)
	if p.Prefix != nil {
		said = fmt.Errorf("%w, whose tree has root %x at size %d", said, *p.Prefix, first.cp.Size)
	}
	failure := r.fail(StepConsistency, ClassTampering, ExitConsistency, said)
	if f, ok := errors.AsType[*Failure](failure); ok {
		f.Advice = forkAdvice
	}
	return failure
}

func (r *run) parseFork(file []byte) (p *ForkFile, first, second signedHead, err error) {
	c, intact, err := decodeContainer(file)
	if err != nil {
		return nil, first, second, r.fail(StepFile, ClassMalformed, ExitMalformed, err)
	}
	r.damaged = !intact
	malformed := r.malformed
	if c.Type != string(KindFork) {
		return nil, first, second, malformed(fmt.Errorf("the file is of kind %q", clip(c.Type)))
	}
	p = new(ForkFile)
	if err := canon.UnmarshalMax(c.Body, p, MaxProofFile); err != nil {
		return nil, first, second, malformed(fmt.Errorf("decode fork evidence: %w", err))
	}
	if first, err = parseSignedHead(p.First); err != nil {
		return nil, first, second, malformed(fmt.Errorf("first checkpoint: %w", err))
	}
	if second, err = parseSignedHead(p.Second); err != nil {
		return nil, first, second, malformed(fmt.Errorf("second checkpoint: %w", err))
	}
	switch {
	case first.cp.Origin != second.cp.Origin:
		return nil, first, second, malformed(fmt.Errorf("checkpoints of %q and of %q", clip(first.cp.Origin), clip(second.cp.Origin)))
	case first.cp.Size > second.cp.Size || first.cp.Size == 0:
		return nil, first, second, malformed(fmt.Errorf("from size %d to size %d", first.cp.Size, second.cp.Size))
	case (p.Prefix == nil) != (first.cp.Size == second.cp.Size) || p.Prefix == nil && p.Path != nil:
		return nil, first, second, malformed(errors.New("a proof is required if and only if the sizes differ"))
	}
	r.ok(StepFile, "fork evidence of %d bytes", len(file))
	return p, first, second, nil
}

// malformed is the failure of a file that says nothing: as it was made, or because it was changed since.
func (r *run) malformed(err error) error {
	class := ClassMalformed
	if r.damaged {
		class = ClassDamaged
	}
	return r.fail(StepFile, class, ExitMalformed, err)
}

// contradicts says whether the two heads cannot both be true. The error matches ErrNoFork.
func (p *ForkFile) contradicts(first, second Checkpoint) error {
	if p.Prefix == nil {
		if first.Root == second.Root {
			return fmt.Errorf("%w: they are the same head", ErrNoFork)
		}
		return nil
	}
	if err := VerifyConsistency(first.Size, second.Size, p.Path, *p.Prefix, second.Root); err != nil {
		return fmt.Errorf("%w, as far as the file shows: %w", ErrNoFork, err)
	}
	if *p.Prefix == first.Root {
		return fmt.Errorf("%w: the first is a prefix of the second", ErrNoFork)
	}
	return nil
}

// blame says whose keys are to answer for two heads that contradict one another: those that signed both; otherwise those that
// signed one of them, against the other, which the quorum of the trust file endorses.
func (r *run) blame(first, second signedHead) (string, error) {
	a, one, bad := r.signers(first)
	b, two, more := r.signers(second)
	if bad == nil {
		bad = more
	}
	var both []string
	for _, s := range a {
		if slices.Contains(b, s) {
			both = append(both, s.Name)
		}
	}
	if len(both) > 0 {
		r.ok(StepCheckpoint, "both signed by %s", strings.Join(both, ", "))
		return strings.Join(both, ", "), nil
	}
	for _, c := range []struct {
		head  *Note
		other []VKey
		size  uint64 // of the other
	}{{one, b, second.cp.Size}, {two, a, first.cp.Size}} {
		if _, err := r.trust.Endorse(c.head); err != nil || len(c.other) == 0 || r.trust.left(c.other, c.size) {
			continue
		}
		var names []string
		for _, s := range c.other {
			names = append(names, s.Name)
		}
		r.ok(StepCheckpoint, "one endorsed by the quorum %q, the other signed by %s", r.trust.Quorum, strings.Join(names, ", "))
		return fmt.Sprintf("%s against the quorum %q", strings.Join(names, ", "), r.trust.Quorum), nil
	}
	switch {
	case bad != nil && r.damaged:
		return "", r.fail(StepCheckpoint, ClassDamaged, ExitUntrusted, bad)
	case bad != nil:
		return "", r.fail(StepCheckpoint, ClassTampering, ExitUntrusted, bad)
	}
	return "", r.fail(StepCheckpoint, ClassTrust, ExitUntrusted,
		errors.New("no key of the trust file signed both heads, and none is signed by its quorum and contradicted by one of its keys"))
}

// signers returns the keys of the trust file whose signatures over a head hold, and the head with nothing but those. Times and
// intervals do not matter: a key that has signed two histories has done so whenever it was. A line that does not hold says nothing
// and takes nothing away from the others, or whoever serves a head would clear those who signed it by adding one; bad is the first.
func (r *run) signers(h signedHead) (out []VKey, held *Note, bad error) {
	held = &Note{Text: h.note.Text}
	for _, s := range h.note.Signatures {
		key, name, ok := r.trust.known(s, h.cp.Origin)
		if !ok || slices.Contains(out, key) {
			continue
		}
		at, err := key.Verify(h.note.Text, s)
		if err != nil {
			if bad == nil {
				bad = err
			}
			continue
		}
		role := "cosigner"
		if key.Type == KeyEd25519 {
			role, name = "log", key.Name
		}
		r.addNoteKey(role, name, key, at)
		out = append(out, key)
		held.Signatures = append(held.Signatures, s)
	}
	return out, held, bad
}
