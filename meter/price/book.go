package price

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"strings"
	"time"
)

// A Book says what usage costs: one currency, one day from which it holds, and a list of charges. Books are never changed; a new
// price is a new book. Its hash names exactly what it says.
type Book struct {
	ID       string `json:"id"`
	Currency string `json:"currency"`
	// Effective is the instant from which the book holds, until the next one does.
	Effective time.Time `json:"effective"`
	// Approval is OnePerson if the tenant's authority can activate the book alone. It is otherwise empty.
	Approval string `json:"approval,omitempty"`
	// Kind is Costs or Sales in a file that says so. The ledger keeps it for all versions of the book.
	// It is not part of the canonical text, so evidence has the same form for both kinds.
	Kind string `json:"kind,omitempty"`
	// Places is how many digits after the point an amount has; without it, what the currency has.
	Places *int `json:"places,omitempty"`
	// Rounding is how amounts are rounded, once and at the end: half_up without it.
	Rounding Rounding `json:"rounding,omitempty"`
	// Compatibility lists rules in which the systems that books are moved from differ.
	Compatibility []Rule   `json:"compatibility,omitempty"`
	Charges       []Charge `json:"charges"`
	// ModelTable lists the unit prices of models. Set it with SetModels.
	ModelTable *ModelTable `json:"model_table,omitempty"`
	// Partial is set if the book was made from an Excerpt.
	Partial *Partial `json:"-"`
}

// OnePerson is the Approval of a book that needs no second person. It is part of the book's hash, so
// all evidence that rests on the book shows it.
const OnePerson = "one-person"

// The kinds of books.
const (
	Costs = "costs" // what the tenant pays; budgets and cost reports count it
	Sales = "sales" // what its customers pay
)

// MarshalJSON encodes the book without the charges that are derived from its model table.
func (b Book) MarshalJSON() ([]byte, error) {
	type fields Book
	if b.ModelTable != nil {
		b.Charges = b.ownCharges()
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false) // the caller's encoder decides
	err := e.Encode(fields(b))
	return out.Bytes(), err
}

// A Charge prices the usage of one meter. Its steps are taken in the order of the fields from Convert on; what is not given
// changes nothing.
type Charge struct {
	ID    string `json:"id"`
	Meter string `json:"meter"`
	// Unit says that the charge counts in the unit of its meter's definition, which it names: in seconds, where leaves have thousandths of
	// them. Without it, it counts whole numbers as leaves have them. The charges of one meter agree on it.
	Unit string `json:"unit,omitempty"`
	// Where restricts the charge to usage whose dimensions have one of the values listed. Of the charges that match, the one with
	// the most dimensions holds.
	Where map[string][]string `json:"where,omitempty"`
	// GroupBy names dimensions whose values are priced each on its own, as if each had the charge to itself.
	GroupBy []string `json:"group_by,omitempty"`
	// Ceiling marks the price of what no other charge covers: high enough that nobody gains by an unknown model.
	Ceiling bool `json:"ceiling,omitempty"`
	// Advance says that usage is billed when it happens, and a price that does not depend on usage when the period begins.
	Advance bool `json:"advance,omitempty"`

	Convert    *Conversion `json:"convert,omitempty"`
	Free       *Free       `json:"free,omitempty"`
	Mode       Mode        `json:"mode,omitempty"`
	Tiers      []Tier      `json:"tiers"`
	Event      *EventPrice `json:"event,omitempty"`
	Factor     *Decimal    `json:"factor,omitempty"`   // markup, or what a pricing unit is worth
	Discount   *Decimal    `json:"discount,omitempty"` // percent
	Commitment *Commitment `json:"commitment,omitempty"`
	Minimum    *Decimal    `json:"minimum,omitempty"`
	Maximum    *Decimal    `json:"maximum,omitempty"`

	// FromTable marks a charge that is derived from the book's model table. The table, not Where,
	// decides which usage it covers.
	FromTable bool `json:"-"`
}

// A Conversion turns metered units into those that are priced: bytes into GB, minutes into started hours.
type Conversion struct {
	Multiply *Decimal `json:"multiply,omitempty"`
	Divide   *Decimal `json:"divide,omitempty"`
	Round    Rounding `json:"round,omitempty"` // to whole units; none without it
}

// Free is what costs nothing in each period. With both limits the one that is reached first holds.
type Free struct {
	Units  *Decimal `json:"units,omitempty"`
	Events *int     `json:"events,omitempty"`
}

// Mode says which tiers price which units.
type Mode string

const (
	// Graduated tiers price each the units that lie in them. It is the mode of a charge that names none.
	Graduated Mode = "graduated"
	// Volume prices all units by the tier in which their total lies.
	Volume Mode = "volume"
)

// A Tier prices units up to and including UpTo; the last has no end. Bounds are points on the line of real numbers: a tier begins
// where the one before it ends.
type Tier struct {
	UpTo *Decimal `json:"up_to,omitempty"`
	// Price is what Per units cost (one without it).
	Price *Decimal `json:"price,omitempty"`
	Per   *Decimal `json:"per,omitempty"`
	// Packages says that only whole multiples of Per are sold: up, a started one counts; down, only a full one does.
	Packages Rounding `json:"packages,omitempty"`
	// Percent prices units that are money.
	Percent *Decimal `json:"percent,omitempty"`
	// ByKind replaces Price where the price depends on the kind of the event, while all kinds fill the same tiers.
	ByKind map[string]Decimal `json:"by_kind,omitempty"`
	// Flat is added when the tier is entered; the first is entered by a period in which nothing is used.
	Flat *Decimal `json:"flat,omitempty"`
}

// An EventPrice is about each event alone: a fee on top of its units, and the least and the most that it costs with both.
type EventPrice struct {
	Fee     *Decimal `json:"fee,omitempty"`
	Minimum *Decimal `json:"minimum,omitempty"`
	Maximum *Decimal `json:"maximum,omitempty"`
}

// A Commitment is spending that was agreed on. What exceeds it is priced by Overage, tiers whose units are money.
type Commitment struct {
	Amount *Decimal `json:"amount,omitempty"`
	Units  *Decimal `json:"units,omitempty"` // instead of Amount: what these units cost
	// Overage multiplies what exceeds the commitment: {"price": "1.5"}. Without it that costs what it costs.
	Overage []Tier `json:"overage,omitempty"`
	// TrueUp bills the commitment even if less was used.
	TrueUp bool `json:"true_up,omitempty"`
	// Each says that the commitment holds for every group and window, not for their sum.
	Each bool `json:"each,omitempty"`
}

// A Rule is a compatibility flag: what one system does where others do something else.
type Rule string

const (
	// FreeEndPaysFee: the event that uses up free units exactly pays its fee; without the rule an event that is all free pays none.
	FreeEndPaysFee Rule = "free-end-pays-fee"
	// FeeNeedsUnits: in a period whose units add up to zero, events pay no fee.
	FeeNeedsUnits Rule = "fee-needs-units"
	// FlatNeedsUsage: the first tier's flat price is due once something is used, not for an idle period.
	FlatNeedsUsage Rule = "flat-needs-usage"
	// LinesRoundAlone: what is billed within a period is rounded line by line; without the rule lines are differences of rounded
	// totals and add up to the rounded total.
	LinesRoundAlone Rule = "lines-round-alone"
	// LinesConvertAlone: each line of a period is converted and rounded by itself; without the rule the period's total is.
	LinesConvertAlone Rule = "lines-convert-alone"
)

var rules = []Rule{FreeEndPaysFee, FeeNeedsUnits, FlatNeedsUsage, LinesRoundAlone, LinesConvertAlone}

// maxBook is the most bytes that a book may have.
const maxBook = 4 << 20

// ParseBook reads a book from JSON: known fields only, each once is enough, and checked as Check does.
func ParseBook(b []byte) (*Book, error) {
	if len(b) > maxBook {
		return nil, &BookError{Problem: "longer than 4 MiB"}
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	var book Book
	if err := d.Decode(&book); err != nil {
		return nil, &BookError{Problem: err.Error()}
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, &BookError{Problem: "unexpected data after the price book"}
	}
	if key := RepeatedKey(json.NewDecoder(bytes.NewReader(b))); key != "" {
		return nil, &BookError{Problem: "the key " + key + " appears twice in one object"}
	}
	if book.ModelTable != nil {
		if err := book.SetModels(book.ModelTable); err != nil {
			return nil, err
		}
	}
	if err := book.Check(); err != nil {
		return nil, err
	}
	return &book, nil
}

// RepeatedKey returns a key that an object of well-formed JSON has twice, in whatever case, "" if there is none. Two readers of such
// a text could see two prices.
func RepeatedKey(d *json.Decoder) string {
	t, _ := d.Token()
	if t != json.Delim('{') && t != json.Delim('[') {
		return ""
	}
	seen := map[string]bool{}
	for d.More() {
		if t == json.Delim('{') {
			key, _ := d.Token()
			name := strings.ToLower(key.(string))
			if seen[name] {
				return name
			}
			seen[name] = true
		}
		if key := RepeatedKey(d); key != "" {
			return key
		}
	}
	d.Token() // the end
	return ""
}

// Canonical returns the one encoding of what the book says, JSON as of RFC 8785 with all numbers but places as plain strings.
func (b *Book) Canonical() []byte {
	t := b.ModelTable
	if t == nil || t.index == nil {
		hashed := *b
		hashed.Kind = ""
		return canonical(hashed, nil)
	}
	return canonical(b.withoutTable(), map[string]any{"model_table": json.RawMessage(t.index.encoding())})
}

func (b *Book) withoutTable() Book {
	rest := *b
	rest.Charges, rest.ModelTable, rest.Kind = b.ownCharges(), nil, ""
	return rest
}

// canonical encodes a struct, and extra fields, with the keys in order.
func canonical(v any, extra map[string]any) []byte {
	typed, err := json.Marshal(v)
	if err == nil {
		var loose map[string]any
		d := json.NewDecoder(bytes.NewReader(typed))
		d.UseNumber()
		if err = d.Decode(&loose); err == nil {
			maps.Copy(loose, extra)
			var out bytes.Buffer
			e := json.NewEncoder(&out)
			e.SetEscapeHTML(false)
			if err = e.Encode(loose); err == nil {
				return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
			}
		}
	}
	panic("price: encode book: " + err.Error()) // no field of a book can fail to encode
}

// Hash returns the SHA-256 of the canonical encoding: the name under which people agree to a book.
func (b *Book) Hash() [sha256.Size]byte {
	if b.Partial != nil {
		return b.Partial.hash
	}
	t := b.ModelTable
	if t == nil || t.index == nil {
		return sha256.Sum256(b.Canonical())
	}
	// Every invoice hashes its book. The large table cannot change, but the other fields can.
	rest := canonical(b.withoutTable(), nil)
	last := t.index.lastHash.Load()
	if last == nil || !bytes.Equal(last.rest, rest) {
		last = &bookHash{rest, sha256.Sum256(b.Canonical())}
		t.index.lastHash.Store(last)
	}
	return last.sum
}

// bookHash is the hash of a book with a model table.
type bookHash struct {
	rest []byte // canonical encoding of the book without the table
	sum  [sha256.Size]byte
}
