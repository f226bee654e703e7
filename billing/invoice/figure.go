package invoice

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// FigureVersion is the version of the document.
const FigureVersion = 1

// Figure is one sum of costs, with all that is needed to add it up again from a log and a price book. Its JSON names are a contract.
type Figure struct {
	Version int    `json:"version"`
	Tenant  string `json:"tenant"`
	From    string `json:"from"` // commit times, RFC 3339; the last is exclusive
	To      string `json:"to"`
	// Whose cost it is: an account's with all below it, or a link's. Neither: the whole tenant's.
	Account string `json:"account,omitempty"`
	Link    string `json:"link,omitempty"`
	// What counts for an account: which ones lie below it is the ledger's word.
	Usage []Source `json:"usage,omitempty"`
	// The bodies of all links that the meter was used under, and of those above them: by their hashes they say what counts for a link.
	Links [][]byte `json:"links,omitempty"`
	Meter string   `json:"meter,omitempty"` // empty: all
	// The tenant's definitions of the book's meters: the ledger's word as well.
	Meters []aggregate.Meter `json:"meters,omitempty"`
	// Opening is set if the book prices a recurring meter. The log of the period cannot prove it.
	Opening *Opening `json:"opening,omitempty"`
	// ByChain asks the verifier for the cost of each delegation chain. Links then has every counted
	// link, and sandbox usage counts for the chain that started the sandbox.
	ByChain bool `json:"by_chain,omitempty"`
	// EarlierSandboxes started before the period, so its log cannot prove their owners.
	EarlierSandboxes []SandboxOwner `json:"earlier_sandboxes,omitempty"`
	// Reported says that the amount includes money that events reported. See Draft.CountReported.
	Reported bool `json:"reported,omitempty"`

	Book     BookRef `json:"book"`
	Currency string  `json:"currency"`
	Units    string  `json:"units,omitempty"` // of one meter
	Events   uint64  `json:"events,string"`
	Amount   string  `json:"amount"` // exact: a part of what the whole tenant's usage costs, in proportion to units
}

// Sum adds up costs for a figure.
type Sum struct {
	units, amount price.Decimal
	events        uint64
	reported      bool
	meter         string
	from          map[Origin]bool // nil: not an account's
	link          nhi.LinkID
	parents       map[nhi.LinkID]nhi.LinkID // nil: not a link's
	breakdown     Breakdown                 // nil unless a proof by chain is verified
	err           error
}

// NewSum returns an empty sum of what a figure says that it is made of.
func NewSum(f *Figure) (*Sum, error) {
	s := &Sum{meter: f.Meter}
	if len(f.Usage) > 0 && f.Account == "" || len(f.Links) > 0 && f.Link == "" && !f.ByChain || f.Account != "" && f.Link != "" {
		return nil, errors.New("read figure: it does not say whose cost it is")
	}
	if len(f.EarlierSandboxes) > 0 && !f.ByChain {
		return nil, errors.New("read figure: earlier_sandboxes requires by_chain")
	}
	if f.Meter != "" {
		if err := kind.CheckMeter(f.Meter); err != nil {
			return nil, fmt.Errorf("read figure: %w", err)
		}
	} else if f.Units != "" {
		return nil, errors.New("read figure: it has units, and no meter")
	}
	if f.Account != "" { // a verifier repeats it, so it has to be an id and no text
		if _, err := nhi.ParseID(f.Account); err != nil {
			return nil, fmt.Errorf("read figure: %w", err)
		}
		s.from = make(map[Origin]bool)
	}
	for i := range f.Usage {
		o, err := f.Usage[i].Origin()
		if err != nil {
			return nil, fmt.Errorf("read figure: %w", err)
		}
		s.from[o] = true
	}
	if f.Link != "" {
		id, err := parseDigest(f.Link)
		if err != nil {
			return nil, fmt.Errorf("read figure: %w", err)
		}
		s.link, s.parents = nhi.LinkID(id), make(map[nhi.LinkID]nhi.LinkID)
	}
	for _, body := range f.Links {
		id, parent, err := verify.LinkParent(body)
		if err != nil {
			return nil, fmt.Errorf("read figure: %w", err)
		}
		if s.parents != nil {
			s.parents[id] = parent
		}
	}
	return s, nil
}

// Add adds a cost, if it counts.
func (s *Sum) Add(c Cost) {
	if s.meter != "" && c.Meter != s.meter || s.from != nil && !s.from[c.From] || s.parents != nil && !s.under(c.Link) {
		return
	}
	s.units, s.amount, s.events = s.units.Add(c.Units), s.amount.Add(c.Amount), s.events+c.Events
	s.reported = s.reported || c.Charge == ReportedCharge
	if s.breakdown != nil {
		s.breakdown.Add(c)
	}
}

// under says whether a link is the figure's or lies below it. Hashes make no circles.
func (s *Sum) under(l nhi.LinkID) bool {
	for !l.IsZero() && l != s.link {
		parent, ok := s.parents[l]
		if !ok {
			s.err = fmt.Errorf("link %s has usage, but the figure does not list its parent links", l)
			return false
		}
		l = parent
	}
	return !l.IsZero()
}

// Write states the sum in a figure.
func (s *Sum) Write(f *Figure) {
	f.Amount, f.Events, f.Reported = s.amount.String(), s.events, s.reported
	if s.meter != "" {
		f.Units = s.units.String()
	}
}

// Check says in which field a figure differs from what was added up; "" if in none.
func (s *Sum) Check(f *Figure) string {
	got := *f
	s.Write(&got)
	switch {
	case s.err != nil:
		return s.err.Error()
	case got.Units != f.Units:
		return fmt.Sprintf("units are %s, computed are %s", f.Units, got.Units)
	case got.Events != f.Events:
		return fmt.Sprintf("events are %d, computed are %d", f.Events, got.Events)
	case got.Amount != f.Amount:
		return fmt.Sprintf("amount is %s, computed is %s", f.Amount, got.Amount)
	}
	return ""
}

// NewFigure returns a figure of a period that counts nothing yet.
func NewFigure(p Period, b *price.Book, meter string) (*Figure, error) {
	if meter != "" {
		if err := kind.CheckMeter(meter); err != nil {
			return nil, err
		}
	}
	sum := b.Hash()
	return &Figure{
		Version: FigureVersion, Tenant: p.Tenant, From: p.From.UTC().Format(time.RFC3339Nano), To: p.To.UTC().Format(time.RFC3339Nano), Meter: meter,
		Book: BookRef{b.ID, hex.EncodeToString(sum[:]), b.Approval}, Currency: b.Currency,
	}, nil
}

// Of names what counts for the figure of an account.
func (f *Figure) Of(account nhi.ID, from []Origin) {
	f.Account = account.String()
	slices.SortFunc(from, Origin.Compare)
	for _, o := range from {
		f.Usage = append(f.Usage, SourceOf(o))
	}
}

// Under makes it the figure of a link, with the bodies of links that tell what lies below it.
func (f *Figure) Under(link nhi.LinkID, bodies [][]byte) {
	slices.SortFunc(bodies, bytes.Compare)
	f.Link, f.Links = hex.EncodeToString(link[:]), bodies
}
