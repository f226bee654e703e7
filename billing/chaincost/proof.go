package chaincost

import (
	"cmp"
	"fmt"
	"io"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// SandboxOf returns the index of the leaf that started the sandbox whose usage an event reports.
func SandboxOf(ev *nhi.Event) (claim uint64, ok bool) {
	switch ev.Kind {
	case sandbox.Usage:
		if b, err := sandbox.DecodeUsageBody(ev.Body); err == nil {
			return b.Claim, true
		}
	case sandbox.Sample:
		if b, err := sandbox.DecodeSampleBody(ev.Body); err == nil {
			return b.Claim, true
		}
	}
	return 0, false
}

// Proof verifies a cost proof, and computes the table from its log if the proof is by chain.
type Proof struct {
	proof     invoice.Proof
	breakdown breakdown
}

// Verify is like [invoice.Proof.Verify].
func (p *Proof) Verify(r io.Reader, trust *verify.Trust, o verify.Options) (*verify.Report, error) {
	p.proof.Breakdown = &p.breakdown
	return p.proof.Verify(r, trust, o)
}

// Again reports whether Verify must read the file once more.
func (p *Proof) Again() bool { return p.proof.Again() }

// Table returns the table of a verified proof by chain, and otherwise nil.
func (p *Proof) Table() *Table { return p.breakdown.result }

// owner is who started a sandbox.
type owner struct {
	agent nhi.ID
	link  nhi.LinkID
}

// breakdown implements invoice.Breakdown.
type breakdown struct {
	*builder
	currency string
	owners   map[uint64]owner // by the index of the leaf that started the sandbox
	err      error
	result   *Table
}

func (b *breakdown) Begin(f *invoice.Figure) error {
	*b = breakdown{builder: newBuilder(), currency: f.Currency, owners: make(map[uint64]owner)}
	for _, body := range f.Links {
		// A link's ID is the hash of its body, so a forged body matches no leaf.
		id, parent, err := verify.LinkParent(body)
		if err != nil {
			return err
		}
		l, err := registry.DecodeLink(body)
		if err != nil {
			return err
		}
		b.links[id] = link{parent, l.Issuer, l.Subject}
	}
	for _, s := range f.EarlierSandboxes {
		agent, err := nhi.ParseID(s.Agent)
		if err != nil {
			return err
		}
		id, err := nhi.ParseLinkID(s.Link)
		if err != nil {
			return err
		}
		b.owners[s.Claim] = owner{agent, id}
	}
	return nil
}

func (b *breakdown) Attribute(leaf *verify.Leaf, payload []byte) *verify.Leaf {
	if !leaf.Outcome.Code.Accepted() {
		return leaf
	}
	switch leaf.Kind {
	case sandbox.Claim, sandbox.Create:
		b.owners[leaf.Index] = owner{leaf.Agent, leaf.Link} // replaces what the figure states
	case sandbox.Usage, sandbox.Sample:
		o, err := b.ownerOf(payload)
		if err != nil {
			b.err = cmp.Or(b.err, fmt.Errorf("sandbox usage at index %d: %w", leaf.Index, err))
			return leaf
		}
		attributed := *leaf
		attributed.Agent, attributed.Link = o.agent, o.link
		return &attributed
	}
	return leaf
}

func (b *breakdown) ownerOf(payload []byte) (owner, error) {
	if payload == nil {
		return owner{}, invoice.ErrNoPayload
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return owner{}, err
	}
	claim, ok := SandboxOf(ev)
	o, known := b.owners[claim]
	if !ok || !known {
		return owner{}, fmt.Errorf("the file does not show who started sandbox %d", claim)
	}
	return o, nil
}

func (b *breakdown) Add(c invoice.Cost) {
	b.add(c.Link, kind.ProductOf(c.Meter), c.Amount)
	if c.Charge == "" && !c.Units.IsZero() {
		b.unpriced[c.Meter] = true
	}
}

func (b *breakdown) Finish() (err error) {
	if b.err != nil {
		return b.err
	}
	b.result, err = b.table(b.currency)
	return err
}
