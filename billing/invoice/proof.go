package invoice

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// ProofMagic is how a cost proof begins. Figure and price book follow, each behind its length, the SHA-256 of all that, and then a
// completeness file as it is.
const ProofMagic = "creto-cost/v1\n"

// maxFigure is the most bytes that a figure has; a book has its own bound.
const (
	maxFigure = 4 << 20
	maxBook   = 4 << 20
)

// ErrFigureSize means that a figure is made of more accounts or links than a proof can name.
var ErrFigureSize = errors.New("the figure covers too many accounts or links for one proof")

// EncodeProof returns what stands in front of the completeness file.
func EncodeProof(f *Figure, b *price.Book) ([]byte, error) {
	text, err := json.Marshal(f)
	if err != nil {
		return nil, fmt.Errorf("encode figure: %w", err)
	}
	if len(text) > maxFigure {
		return nil, ErrFigureSize
	}
	book := b.Canonical()
	dst := append(binary.BigEndian.AppendUint32([]byte(ProofMagic), uint32(len(text))), text...)
	dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(book))), book...)
	sum := sha256.Sum256(dst)
	return append(dst, sum[:]...), nil
}

// ReadProof reads what stands in front of the completeness file, which r is left at. The book is the one that the figure names.
func ReadProof(file io.Reader) (*Figure, *price.Book, error) {
	h := sha256.New()
	r := io.TeeReader(file, h)
	magic := make([]byte, len(ProofMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != ProofMagic {
		return nil, nil, errors.New("the file is not a cost proof")
	}
	text, err := readPart(r, maxFigure)
	if err != nil {
		return nil, nil, fmt.Errorf("read figure: %w", err)
	}
	bookText, err := readPart(r, maxBook)
	if err != nil {
		return nil, nil, fmt.Errorf("read price book: %w", err)
	}
	// Check the sum before parsing, so that damage is not reported as an unsupported format.
	var sum [sha256.Size]byte
	if _, err := io.ReadFull(file, sum[:]); err != nil {
		return nil, nil, fmt.Errorf("read checksum: %w", readError(err))
	}
	if sum != [sha256.Size]byte(h.Sum(nil)) {
		return nil, nil, damageError("checksum mismatch in the figure and price book")
	}
	f := new(Figure)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err = d.Decode(f)
	if lenient := new(Figure); json.Unmarshal(text, lenient) == nil && (err != nil || lenient.Version > FigureVersion) {
		return nil, nil, fmt.Errorf("read figure: its version or a field is unknown and %w", verify.ErrNewerVersion)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read figure: %w", err)
	}
	// One figure has one text: what a reader overlooks cannot stand in it.
	if again, err := json.Marshal(f); err != nil || f.Version != FigureVersion || !bytes.Equal(again, text) {
		return nil, nil, errors.New("read figure: unsupported version or non-canonical encoding")
	}
	book, err := price.ParseBook(bookText)
	if err != nil {
		return nil, nil, err
	}
	if sum := book.Hash(); hex.EncodeToString(sum[:]) != f.Book.SHA256 || book.ID != f.Book.ID || book.Approval != f.Book.Approval || book.Currency != f.Currency || !bytes.Equal(book.Canonical(), bookText) {
		return nil, nil, &OtherBookError{Named: f.Book, Given: BookRef{book.ID, hex.EncodeToString(sum[:]), book.Approval}}
	}
	return f, book, nil
}

// damageError means that a proof was changed or truncated after it was written.
type damageError string

func (e damageError) Error() string { return string(e) }

// readError reports an early end of the file as damage.
func readError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return damageError("the file is truncated")
	}
	return err
}

// OtherBookError means that a proof holds another price book than its figure names.
type OtherBookError struct{ Named, Given BookRef }

// Error names both.
func (e *OtherBookError) Error() string {
	return fmt.Sprintf("the figure was computed with price book %s %s, but the file contains %s %s", e.Named.ID, e.Named.SHA256, e.Given.ID, e.Given.SHA256)
}

func readPart(r io.Reader, most uint32) ([]byte, error) {
	var n [4]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return nil, readError(err)
	}
	size := binary.BigEndian.Uint32(n[:])
	if size > most {
		return nil, damageError(fmt.Sprintf("too large: %d bytes", size))
	}
	var b bytes.Buffer // grows with what is there, not with what a stranger says
	if _, err := io.CopyN(&b, r, int64(size)); err != nil {
		return nil, readError(err)
	}
	return b.Bytes(), nil
}

// KindCost is what a report says of a cost proof.
const KindCost verify.FileKind = "cost"

// The steps that a cost proof has besides those of its log.
const (
	StepBook   = "book"   // the price book is the one that the figure names
	StepFigure = "figure" // units, events and amount follow from log and book
)

// Proof verifies a cost proof. A log that takes back usage of its own has to be read twice: Again says so.
type Proof struct {
	// Breakdown is required to verify a figure by chain, and is not used for others.
	Breakdown Breakdown

	draft *Draft
	sum   *Sum
	again bool
}

// Again says that Verify has to be called once more, with the file from its beginning.
func (p *Proof) Again() bool { return p.again }

// Verify reads a file and says what it proves. Its error is a *verify.Failure that names the step.
func (p *Proof) Verify(r io.Reader, trust *verify.Trust, o verify.Options) (*verify.Report, error) {
	f, book, err := ReadProof(r)
	if err == nil && p.draft == nil {
		p.draft = NewDraft(book)
		if p.sum, err = NewSum(f); err == nil {
			p.draft.Split(p.sum.Add)
			err = p.draft.Define(f.Meters)
		}
		if err == nil {
			err = p.draft.Open(f.Opening)
		}
		if err == nil && f.Reported {
			var e *Estimator
			e, err = NewEstimator(book, f.Meters)
			p.draft.CountReported(func(int64) ([]*Estimator, error) { return []*Estimator{e}, nil })
		}
		if err == nil && f.ByChain {
			err = p.beginBreakdown(f)
		}
	}
	if err == nil {
		err = f.expect(&o)
	}
	if err != nil {
		_, other := errors.AsType[*OtherBookError](err)
		return fail(new(verify.Report), StepBook, err, other)
	}
	o.Visit = func(leaf *verify.Leaf, _, payload []byte) error {
		if f.ByChain {
			leaf = p.Breakdown.Attribute(leaf, payload)
		}
		return p.draft.Add(leaf, payload)
	}
	rep, err := verify.VerifyCompleteness(r, trust, o)
	if rep != nil {
		rep.Kind = KindCost
		rep.Steps = append([]verify.Step{{Name: StepBook, OK: true, Detail: fmt.Sprintf("the file holds price book %s, SHA-256 %s, as the figure says", f.Book.ID+f.Book.Note(), f.Book.SHA256)}}, rep.Steps...)
	}
	if err != nil {
		if rep.Failure.Class == verify.ClassStopped && (verify.IsNewerFormat(err) || rep.FromNewerCluster()) {
			rep.Failure.MarkNewer()
		}
		return rep, err
	}
	if p.again = p.draft.Again(); p.again {
		return rep, nil
	}
	if _, err := p.draft.Finish(Period{From: *o.Expect.From, To: *o.Expect.To}, nil); err != nil {
		return fail(rep, StepFigure, err, false)
	}
	if problem := p.sum.Check(f); problem != "" {
		return fail(rep, StepFigure, errors.New(problem), true)
	}
	if f.ByChain {
		if err := p.Breakdown.Finish(); err != nil {
			return fail(rep, StepFigure, err, true)
		}
	}
	rep.Steps = append(rep.Steps, verify.Step{Name: StepFigure, OK: true, Detail: "computed again from these leaves and this price book"})
	rep.Statement = append([]string{f.sentence()}, rep.Statement...)
	rep.NotProved = append(rep.NotProved, "that the price book is the one that was agreed on: compare its SHA-256, or ask the ledger with `creto price show`")
	rep.NotProved = append(rep.NotProved, fmt.Sprintf("that usage was aggregated as the tenant defined its meters: the file supplies the custom definitions (%d); any other meter uses its built-in definition, or is summed", len(f.Meters)))
	if f.Opening != nil {
		rep.NotProved = append(rep.NotProved, "the state of recurring meters at the start of the period: the file states it, and has no earlier events")
	}
	if f.Account != "" {
		rep.NotProved = append(rep.NotProved, "which accounts lie below the one that is named, and for whom ids of other systems stand: the file lists them as the ledger had them")
	}
	if n := len(f.EarlierSandboxes); n > 0 {
		rep.NotProved = append(rep.NotProved, fmt.Sprintf("the delegation chains of sandboxes that started before the period: the file states %d", n))
	}
	return rep, nil
}

func (p *Proof) beginBreakdown(f *Figure) error {
	if p.Breakdown == nil {
		return errors.New("this verifier does not support cost proofs by delegation chain; use `creto verify`")
	}
	if err := p.Breakdown.Begin(f); err != nil {
		return fmt.Errorf("read figure: %w", err)
	}
	p.sum.breakdown = p.Breakdown
	return nil
}

// expect has the log held against what the figure says that it is about.
func (f *Figure) expect(o *verify.Options) error {
	tenant, err := nhi.ParseID(f.Tenant)
	if err != nil {
		return fmt.Errorf("read figure: %w", err)
	}
	from, err := time.Parse(time.RFC3339Nano, f.From)
	if err != nil {
		return fmt.Errorf("read figure: %w", err)
	}
	to, err := time.Parse(time.RFC3339Nano, f.To)
	if err != nil {
		return fmt.Errorf("read figure: %w", err)
	}
	e := &o.Expect
	if e.Tenant != nil && *e.Tenant != tenant || e.From != nil && !e.From.Equal(from) || e.To != nil && !e.To.Equal(to) {
		return errors.New("the figure does not match the requested tenant or time range")
	}
	e.Tenant, e.From, e.To = &tenant, &from, &to
	return nil
}

// sentence says what is proved.
func (f *Figure) sentence() string {
	whose := "the whole tenant"
	switch {
	case f.Account != "":
		whose = "account " + f.Account + " and those below it"
	case f.Link != "":
		whose = "link " + f.Link + " and those below it"
	}
	what := "all that was used"
	if f.Meter != "" {
		what = f.Units + " " + f.Meter
	}
	return fmt.Sprintf("cost: %s %s for %s by %s, in %d events from %s until before %s", f.Amount, f.Currency, what, whose, f.Events, f.From, f.To)
}

// fail adds a step that does not hold. lie: the file is intact, and what it says is not so.
func fail(rep *verify.Report, step string, err error, lie bool) (*verify.Report, error) {
	f := &verify.Failure{Step: step, Class: verify.ClassMalformed, ExitCode: verify.ExitMalformed, Detail: err.Error(), Err: err, Advice: "fetch the file again: creto usage prove"}
	if errors.As(err, new(damageError)) {
		f.Class = verify.ClassDamaged
	}
	if lie {
		f.Class, f.Advice = verify.ClassTampering, "keep the file and ask its sender how the figure was computed"
	}
	// A newer cluster can record usage that this release does not count.
	if verify.IsNewerFormat(err) || rep.FromNewerCluster() {
		f.MarkNewer()
	}
	rep.Kind, rep.OK, rep.Statement, rep.Failure = KindCost, false, nil, f
	rep.Steps = append(rep.Steps, verify.Step{Name: step, Detail: f.Detail})
	return rep, f
}
