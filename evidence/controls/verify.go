// Package controls downloads and verifies control records, and derives their report.
//
// Writing and verifying a directory run the same derivation, so the derived bytes are part of the
// format (docs/formats.md). The record is streamed: memory grows with the tenant's people and with
// the requests that were open at one time, not with the period.
package controls

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask/mark"
)

// Kind is the kind of a record in a verification report.
const Kind verify.FileKind = "control-record"

// filesUnchecked is a limit of a record file that is verified without its directory.
const filesUnchecked = "the report and the CSV files beside this file: verify their directory, or compare their SHA-256"

const maskedUnproved = "the masked arguments of calls with credentials (%d): the record withholds the originals, and anyone who holds it could change a copy"

var chainNames = [control.ChainsV2]string{"earlier", "configuration", "requests", "states", "escapes"}

// Verify verifies a record file and derives its report. create, which may be nil, returns a writer
// for each derived file. The error is a *verify.Failure.
func Verify(r io.Reader, t *verify.Trust, o verify.Options, create func(name string) io.Writer) (*verify.Report, *Summary, error) {
	v := &verifier{input: bufio.NewReaderSize(r, 1<<16), trust: t, options: o, report: container.NewReport(Kind), create: create}
	v.version = control.V1
	magic, _ := v.input.Peek(len(control.MagicV2))
	if v.mayMask = string(magic) == control.MagicV3; v.mayMask || string(magic) == control.MagicV2 {
		v.version = control.V2
	}
	steps := []container.Step{{Name: verify.StepFile, Check: v.readHeader}, {Name: "statement", Check: v.checkStatement}}
	for chain, name := range chainNames[:v.version.Chains()] {
		steps = append(steps, container.Step{Name: name, Check: func() (string, error) { return v.checkChain(control.Chain(chain)) }})
	}
	steps = append(steps, container.Step{Name: "report", Check: v.finish})
	if err := container.Run(v.report, steps); err != nil {
		return v.report, nil, err
	}
	s := v.derived.summary
	v.report.Statement, v.report.NotProved = s.proved(), slices.Concat(s.Warnings, s.Limits, []string{filesUnchecked})
	return v.report, s, nil
}

// verifier holds what the steps have established so far.
type verifier struct {
	input   *bufio.Reader
	trust   *verify.Trust
	options verify.Options
	report  *verify.Report
	create  func(name string) io.Writer

	version   control.Version
	mayMask   bool
	header    *control.Header
	statement control.Statement
	access    control.AccessList
	selection control.Selection
	derived   *deriver
}

func malformed(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the file ends before the last event that the ledger counted")
	}
	return container.Fail(verify.ClassDamaged, err, "do not rely on this copy; get the record again with `creto audit controls`")
}

// next returns the next frame, which must have the type F. It takes in the names before it.
func next[F control.Frame](v *verifier) (want F, err error) {
	for {
		frame, err := control.ReadFrame(v.input)
		if err != nil {
			return want, malformed(err)
		}
		if name, ok := frame.(*control.Name); ok && v.derived != nil {
			if err := v.derived.addName(name); err != nil {
				return want, malformed(err)
			}
			continue
		}
		if renamed, ok := frame.(*control.Renamed); ok && v.derived != nil {
			if err := v.derived.addRenamed(renamed); err != nil {
				return want, malformed(err)
			}
			continue
		}
		want, ok := frame.(F)
		if !ok {
			return want, errors.New("the file has more or fewer events than the ledger counted")
		}
		return want, nil
	}
}

func (v *verifier) readHeader() (_ string, err error) {
	magic := make([]byte, len(control.Magic))
	if _, err := io.ReadFull(v.input, magic); err != nil || string(magic) != v.version.Magic() && !v.mayMask {
		return "", malformed(errors.New("the file is not a control record"))
	}
	if v.header, err = next[*control.Header](v); err != nil {
		return "", err
	}
	h, want := v.header, v.options.Expect
	period := fmt.Sprintf("a control record from %s to %s", startText(h.From), timeText(h.To))
	if want.From != nil && want.From.UnixNano() != h.From || want.To != nil && want.To.UnixNano() != h.To {
		f := container.Fail(verify.ClassMismatch, errors.New("the file is "+period), "check what you requested")
		f.ExitCode = verify.ExitInclusion
		return "", f
	}
	return period, nil
}

func (v *verifier) checkStatement() (string, error) {
	o := v.options
	o.Expect.From, o.Expect.To = nil, nil
	nested, err := verify.VerifyEventProof(v.header.Proof, v.trust, o)
	if err != nil {
		f := nested.Failure
		f.Detail = fmt.Sprintf("the statement's proof: %s: %s", f.Step, f.Detail)
		return "", f
	}
	r := v.report
	r.Subject, r.AsOf, r.Epoch = nested.Subject, nested.AsOf, nested.Epoch
	r.FeatureLevel, r.Test = nested.FeatureLevel, nested.Test
	for _, key := range nested.Keys {
		if key.Role == "agent" {
			key.Role, key.Name = "node", ""
		}
		container.AddKey(r, key)
	}
	proof, leaf, err := container.DecodeProof(v.header.Proof)
	if err != nil {
		return "", err
	}
	event, err := container.CheckEntry(proof, leaf, nil, v.header.Statement)
	if err != nil {
		return "", err
	}
	if leaf.Kind != v.version.StatementKind() {
		return "", fmt.Errorf("leaf %d is of the kind %s, not %s", leaf.Index, leaf.Kind, v.version.StatementKind())
	}
	if err := canon.Unmarshal(v.header.Statement, &v.statement); err != nil {
		return "", err
	}
	switch h := v.header; {
	case len(v.statement.Heads) != int(v.version.Chains()):
		return "", container.Uninterpreted(fmt.Errorf("the statement has %d chains", len(v.statement.Heads)))
	case v.statement.Partial:
		return "", errors.New("the statement does not yet cover the earlier configuration")
	case h.From < 0 || h.From >= h.To || h.To > leaf.Time:
		return "", fmt.Errorf("the period must end after its start, and by the statement at %s", timeText(leaf.Time))
	}
	v.selection = control.Selection{Version: v.version, From: v.header.From, To: v.header.To, HoldersFrom: v.statement.HoldersFrom()}
	v.derived = newDeriver(v.header, &v.statement, proof, leaf, v.create)
	if v.statement.CountsUnobserved { // from level 9
		if err := canon.Unmarshal(event.Body, &v.access); err != nil {
			return "", container.Uninterpreted(err)
		}
	}
	if v.access != (control.AccessList{}) {
		v.derived.startAccess(v.access)
	}
	return fmt.Sprintf("leaf %d, in which the ledger stated its counts at %s", leaf.Index, timeText(leaf.Time)), nil
}

// checkChain reads a chain's entries, and compares their hash with the statement's.
func (v *verifier) checkChain(chain control.Chain) (string, error) {
	start, err := next[*control.Start](v)
	if err != nil {
		return "", err
	}
	head, want := control.Head(*start), v.statement.Heads[chain]
	if head != (control.Head{}) && (chain.Whole() || head.Count == 0 || head.Count >= want.Count) {
		return "", errors.New("the file lacks the start of the chain")
	}
	var undecoded error
	for head.Count < want.Count {
		e, err := next[*control.Entry](v)
		if err != nil {
			return "", err
		}
		if head.Count > 0 && head.Count == start.Count && e.Link.Time >= v.header.From {
			return "", errors.New("the chain starts within the period, so its first events may be missing")
		}
		head = head.Append(&e.Link)
		if err := v.checkEntry(chain, e); errors.Is(err, verify.ErrNewerVersion) {
			undecoded = err // only the hash shows whether the cluster wrote it
		} else if err != nil {
			return "", fmt.Errorf("event %d: %w", e.Link.Index, err)
		}
	}
	if head != want {
		return "", errors.New("the events are not those that the ledger counted")
	}
	return fmt.Sprintf("the last %d of %d counted events match the statement's hash", want.Count-start.Count, want.Count), undecoded
}

// checkEntry checks that an entry has exactly what the period needs, and passes it to the report.
func (v *verifier) checkEntry(chain control.Chain, e *control.Entry) error {
	if e.Masked != nil && !(v.mayMask && replacesArguments(e)) {
		return errors.New("its masked copy replaces nothing")
	}
	if d := v.derived; chain.Whole() && (d.firstSetting == 0 || e.Link.Time < d.firstSetting) {
		d.firstSetting = e.Link.Time
	}
	if !v.selection.TakeFrom(chain, &e.Link) {
		if len(e.Facts)+len(e.Payload)+len(e.Addenda) > 0 {
			return errors.New("it is not part of the period")
		}
		return nil
	}
	if sha256.Sum256(e.Facts) != e.Link.Facts {
		return errors.New("its facts are missing or changed")
	}
	facts, err := control.DecodeFacts(chain, e.Facts)
	if err != nil {
		return container.Uninterpreted(err)
	}
	content, hasContent := control.ContentOf(&e.Link, facts)
	pruned := len(e.Payload) == 0 && content.Request && content.Time < v.statement.PrunedBefore
	switch state, _ := facts.(*control.State); {
	case state != nil && state.Authorizes() && len(e.Payload) == 0 && len(e.Addenda) == 1:
		if nhi.AddendumDigest(e.Addenda[0]) != state.Reason {
			return errors.New("its reason was changed")
		}
	case !hasContent || pruned:
		if len(e.Payload)+len(e.Addenda) > 0 {
			return errors.New("it has content that the ledger did not count")
		}
	case nhi.PayloadDigest(e.Payload) != content.Payload:
		return errors.New("its content is missing or changed")
	case len(e.Addenda) > 0:
		if err := checkAddenda(e); err != nil {
			return err
		}
	}
	return container.Uninterpreted(v.derived.add(chain, e, facts))
}

// replacesArguments reports whether an entry's copy has a mask, and stands in for arguments that it lacks.
func replacesArguments(e *control.Entry) bool {
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil || ev.Kind != kind.Request && ev.Kind != control.KindUnchecked {
		return false
	}
	body, err := control.DecodeCall(ev)
	return err == nil && body.Action.Erasable() && addendum(e, body.Action.Arguments) == nil && mark.In(e.Masked)
}

func checkAddenda(e *control.Entry) error {
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return container.Uninterpreted(err)
	}
	for _, a := range e.Addenda {
		if !slices.Contains(ev.Addenda, nhi.AddendumDigest(a)) {
			return errors.New("its arguments or its origin were changed")
		}
	}
	return nil
}

func (v *verifier) finish() (string, error) {
	if err := v.checkAccess(); err != nil {
		return "", err
	}
	if _, err := v.input.ReadByte(); !errors.Is(err, io.EOF) {
		return "", errors.New("the file has more events than the ledger counted")
	}
	if s := v.derived.summary; s.Masked > 0 {
		s.Limits = append(slices.Clip(s.Limits), fmt.Sprintf(maskedUnproved, s.Masked))
	}
	if err := v.derived.finish(); err != nil {
		return "", err
	}
	return "its tables follow from these events", nil
}
