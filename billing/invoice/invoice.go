package invoice

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
)

// Version of the document.
const Version = 1

// Invoice is a computed bill. Its JSON names are a contract; amounts are decimal strings.
type Invoice struct {
	Version  int               `json:"version"`
	Tenant   string            `json:"tenant"`
	From     string            `json:"from"` // RFC 3339; the last is exclusive
	To       string            `json:"to"`
	Log      Interval          `json:"log"`
	Book     BookRef           `json:"book"`
	Currency string            `json:"currency"`
	Meters   []aggregate.Meter `json:"meters,omitempty"` // those of the book that the tenant has defined
	Terms    *Terms            `json:"terms,omitempty"`  // of one customer; without them, everything that was used is billed
	Items    []Item            `json:"items"`
	Unpriced []Unknown         `json:"unpriced,omitempty"`
	Lines    []Line            `json:"lines,omitempty"`    // of discounts, funds and restatements
	Balances []Balance         `json:"balances,omitempty"` // of the funds in the terms
	Net      string            `json:"net"`
	Taxes    []Tax             `json:"taxes,omitempty"`
	Total    string            `json:"total"`
	Details  Details           `json:"details,omitzero"`
}

// Interval is the part of the log that the invoice is made of: leaves from First up to End.
type Interval struct {
	First  uint64 `json:"first,string"`
	End    uint64 `json:"end,string"`
	Leaves uint64 `json:"leaves,string"` // within the period
}

// BookRef names a price book by what it says.
type BookRef struct {
	ID     string `json:"id"`
	SHA256 string `json:"sha256"`
	// Approval is that of the book. Older verifiers report it as a newer format.
	Approval string `json:"approval,omitempty"`
}

// Note returns a remark to print after the book's name, or "".
func (r BookRef) Note() string {
	if r.Approval == price.OnePerson {
		return " (one-person pricing: it needed no second approval)"
	}
	return ""
}

// Item is what one charge comes to.
type Item struct {
	Charge   string  `json:"charge"`
	Book     string  `json:"book,omitempty"` // SHA-256, if the terms have several
	Meter    string  `json:"meter"`
	Units    string  `json:"units"`
	Unit     string  `json:"unit,omitempty"`     // if the charge names one
	Included string  `json:"included,omitempty"` // of the units: what costs nothing by the customer's plan
	Events   uint64  `json:"events,string"`
	Amount   string  `json:"amount"` // exact: only the net amount is rounded
	Steps    []Step  `json:"steps"`
	Shares   []Share `json:"shares"`
}

// Step explains a part of an amount.
type Step struct {
	Part   string `json:"part,omitempty"`
	Step   string `json:"step"`
	Tier   int    `json:"tier,omitempty"`
	Kind   string `json:"kind,omitempty"` // of the events, where it chooses the price
	Units  string `json:"units,omitempty"`
	Rate   Rate   `json:"rate,omitzero"`
	Amount string `json:"amount"`
}

// Rate is what a tier asks for its units: a price, or a percentage of them.
type Rate struct {
	Price    price.Decimal  `json:"price,omitzero"`
	Per      price.Decimal  `json:"per,omitzero"` // units; one without it
	Packages price.Rounding `json:"packages,omitempty"`
	Percent  price.Decimal  `json:"percent,omitzero"`
}

func rateOf(t price.Tier, kind string) Rate {
	byKind, none := t.ByKind[kind], new(price.Decimal)
	return Rate{*cmp.Or(t.Price, &byKind), *cmp.Or(t.Per, none), t.Packages, *cmp.Or(t.Percent, none)}
}

// Share is what one agent under one chain used at one account, and its part of the item, in proportion to its units.
type Share struct {
	Account string `json:"account,omitempty"`
	Agent   string `json:"agent,omitempty"`
	Link    string `json:"link,omitempty"` // that ends the chain
	Units   string `json:"units"`
	Events  uint64 `json:"events,string"`
	Amount  string `json:"amount"`
}

// Unknown is usage that the book does not price.
type Unknown struct {
	Meter  string            `json:"meter"`
	Of     map[string]string `json:"of,omitempty"`
	Units  string            `json:"units"`
	Events uint64            `json:"events,string"`
}

// String says how much of what, as in "3 of disk (region=eu)".
func (u Unknown) String() string {
	var of []string
	for _, name := range slices.Sorted(maps.Keys(u.Of)) {
		of = append(of, name+"="+u.Of[name])
	}
	s := u.Units + " of " + u.Meter
	if of != nil {
		s += " (" + strings.Join(of, ", ") + ")"
	}
	return s
}

// Owed reports whether a price for the usage could change the total. Negative units would lower it.
func (u Unknown) Owed() bool { return u.Units != "0" }

// AmountDue returns the total less the customer's credit, or "" if the invoice uses none.
func (inv *Invoice) AmountDue() string {
	total, err := price.ParseAmount(inv.Total)
	credit, bad := price.ParseAmount(inv.Details.Credit)
	if err != nil || bad != nil {
		return ""
	}
	return total.Sub(credit).Fixed(price.CurrencyPlaces(inv.Currency))
}

// Rated returns what the invoice says about usage, as its book's Rate would.
func (inv *Invoice) Rated(b *price.Book) (out price.Invoice, err error) {
	number := func(text string) price.Decimal {
		d, bad := price.ParseAmount(cmp.Or(text, "0"))
		err = cmp.Or(err, bad)
		return d
	}
	for _, i := range inv.Items {
		bill := price.Bill{Exact: number(i.Amount), Amount: b.Round(number(i.Amount))}
		for _, s := range i.Steps {
			bill.Lines = append(bill.Lines, price.Line{Part: s.Part, Step: price.Step(s.Step), Tier: s.Tier, Units: number(s.Units), Amount: number(s.Amount)})
		}
		out.Items, out.Exact = append(out.Items, price.Item{Charge: i.Charge, Bill: bill}), out.Exact.Add(bill.Exact)
	}
	for _, u := range inv.Unpriced {
		if u.Owed() && !strings.HasPrefix(u.Units, "-") { // a tenant's negative units can be reversals of an earlier period
			out.Unpriced = append(out.Unpriced, &price.UnpricedError{Meter: u.Meter, Of: u.Of})
		}
	}
	out.Amount = b.Round(out.Exact)
	return out, err
}

// Short rounds an exact number to what a page has room for.
func Short(exact string) string {
	d, err := price.ParseAmount(exact)
	if err != nil {
		return exact
	}
	return d.Round(6, price.HalfUp).String()
}

// Details are what people write on an invoice. Nothing is computed from them.
type Details struct {
	Number string `json:"number,omitempty"`
	Issued string `json:"issued,omitempty"`
	// Credit is the part of the total that the customer's credit has paid. Like the number, the ledger sets it.
	Credit string `json:"credit,omitempty"`
	Due    string `json:"due,omitempty"`
	Seller string `json:"seller,omitempty"`
	Buyer  string `json:"buyer,omitempty"`
	Note   string `json:"note,omitempty"`
	// DaysToPay is set instead of Due if the due date follows from the date of issue. See DueDate.
	DaysToPay *uint16 `json:"days_to_pay,omitempty"`
	// Salt is random and stands in the file alone, so that nobody can try names and addresses against the hash on the ledger.
	Salt string `json:"salt,omitempty"`
	// Preview says that the period went on when the invoice was made, so that nobody issues it by mistake.
	Preview bool `json:"preview,omitempty"`
}

// Period is when the leaves of a draft were committed, and where they stand.
type Period struct {
	Tenant   string
	From, To time.Time
	Log      Interval
}

// Diff says where an invoice is not what was computed again, by the path of the first field that differs and both values; "" if they
// agree. Details are not compared.
func Diff(given, computed *Invoice) string {
	a, b := *given, *computed
	a.Details, b.Details = Details{}, Details{}
	return diffJSON(&a, &b)
}

// DiffCreditNotes is Diff for credit notes. It compares all fields.
func DiffCreditNotes(given, computed *CreditNote) string { return diffJSON(given, computed) }

func diffJSON[T any](a, b *T) string {
	var loose [2]any
	for i, document := range []*T{a, b} {
		text, err := json.Marshal(document)
		if err == nil {
			err = json.Unmarshal(text, &loose[i])
		}
		if err != nil {
			return "invoice cannot be encoded: " + err.Error()
		}
	}
	return diff(reflect.TypeFor[T](), "", loose[0], loose[1])
}

// diff compares two JSON values. t is the type of the whole document, and nil below it.
func diff(t reflect.Type, path string, a, b any) string {
	switch x := a.(type) {
	case map[string]any:
		y, ok := b.(map[string]any)
		if !ok {
			break
		}
		for _, k := range keys(t, x, y) {
			if d := diff(nil, strings.TrimPrefix(path+"."+k, "."), x[k], y[k]); d != "" {
				return d
			}
		}
		return ""
	case []any:
		y, ok := b.([]any)
		if !ok {
			break
		}
		for i := range min(len(x), len(y)) {
			if d := diff(nil, fmt.Sprintf("%s[%d]", path, i), x[i], y[i]); d != "" {
				return d
			}
		}
		if len(x) != len(y) {
			return fmt.Sprintf("%s has %d entries, computed are %d", path, len(x), len(y))
		}
		return ""
	}
	if reflect.DeepEqual(a, b) {
		return ""
	}
	return fmt.Sprintf("%s is %v, computed is %v", path, a, b)
}

// keys returns the fields of both objects: those of a struct in their order, so that what causes a difference is named before what
// follows from it.
func keys(t reflect.Type, x, y map[string]any) []string {
	var out []string
	if t != nil {
		for i := range t.NumField() {
			name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
			out = append(out, name)
		}
		return out
	}
	for _, m := range []map[string]any{x, y} {
		for k := range m {
			out = append(out, k)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
