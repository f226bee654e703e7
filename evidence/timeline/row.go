// Package timeline tells what an agent, a session or a person did, in words and with one row per
// action. It reads the public API, so a timeline shows only what its reader's roles permit.
package timeline

import (
	"html/template"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/display"
)

// Category groups actions.
type Category string

// The categories.
const (
	ModelCall      Category = "model"
	ToolCall       Category = "tool"
	Approval       Category = "approval"
	Message        Category = "message"
	Sandbox        Category = "sandbox"
	Usage          Category = "usage"
	Administration Category = "administration"
	Other          Category = "other"
)

// Statuses that several categories share. A request or a sandbox can also have its own state, such
// as pending or expired.
const (
	Done       = "done"
	Running    = "running"
	Refused    = "refused"
	Unresolved = "unresolved"
)

// Row is one action.
type Row struct {
	Index    uint64   // of the event that started it
	Events   []uint64 // other events of the action: its confirmation, votes and usage
	Call     uint64   // the model call that it is about, or 0
	Time     time.Time
	Kind     string
	Category Category
	Actor    Part
	Text     Sentence
	Status   string
	Notes    []Sentence // such as the cause of a refusal, or who approved
	Suspect  bool       // signed while the key was compromised
	LinkID   nhi.LinkID // the delegation that it used, or zero
	// Hidden marks a request that the reader cannot read. It may be a tool call, and may have been denied.
	Hidden bool

	Model, Operation, Session string
	InputTokens, OutputTokens uint64
	Cost                      Costs
	Held                      unresolved.Cost // by an unresolved call
}

// Note returns the notes as one line.
func (r *Row) Note() string {
	texts := make([]string, len(r.Notes))
	for i, note := range r.Notes {
		texts[i] = note.String()
	}
	return strings.Join(texts, "; ")
}

// Tokens describes the tokens of a model call, or returns "".
func (r *Row) Tokens() string {
	if r.InputTokens == 0 && r.OutputTokens == 0 {
		return ""
	}
	return grouped(r.InputTokens) + " in, " + grouped(r.OutputTokens) + " out"
}

func grouped(n uint64) string { return invoice.Grouped(strconv.FormatUint(n, 10)) }

// Link says what a Part names.
type Link string

// The links. LinkIdentity is any identity that is not known to be an agent or a person.
const (
	LinkIdentity Link = "identity"
	LinkAgent    Link = "agent"
	LinkPerson   Link = "person"
	LinkAccount  Link = "account"
	LinkModel    Link = "model"
	LinkRequest  Link = "request"
	LinkSandbox  Link = "sandbox"
	LinkEvent    Link = "event"
)

// Part is a piece of a sentence. Its Text is untrusted.
type Part struct {
	Text  string
	HTML  template.HTML // if set, it replaces Text on a page, and Text already has display's markers
	Link  Link
	ID    nhi.ID // of an identity or an account
	Index uint64 // of a request, a sandbox or an event
}

// String returns the text on one line, with a marker for whatever a reader could miss.
func (p Part) String() string {
	if p.HTML != "" {
		return p.Text
	}
	return display.Line(p.Text)
}

// Sentence is text with links.
type Sentence []Part

func (s Sentence) String() string {
	var b strings.Builder
	for _, p := range s {
		b.WriteString(p.String())
	}
	return b.String()
}

// Costs has an exact amount for each currency.
type Costs map[string]price.Decimal

func (c *Costs) add(currency string, amount price.Decimal) {
	if *c == nil {
		*c = Costs{}
	}
	if sum, ok := (*c)[currency]; ok {
		amount = sum.Add(amount)
	}
	(*c)[currency] = amount
}

// Cells returns the amounts and the currencies, each separated by spaces. There is rarely more than one.
func (c Costs) Cells() (amount, currency string) {
	currencies := slices.Sorted(maps.Keys(c))
	amounts := make([]string, len(currencies))
	for i, code := range currencies {
		amounts[i] = c[code].String()
	}
	return strings.Join(amounts, " "), strings.Join(currencies, " ")
}

// count adds money and tokens to the row, and describes the other quantities.
func (r *Row) count(quantities []verify.Quantity, reversal bool) (others []verify.Quantity) {
	for _, q := range quantities {
		currency, isMoney := money.Currency(q.Meter)
		switch {
		case isMoney && reversal:
			r.Cost.add(currency, price.Int(0).Sub(money.Amount(q.N)))
		case isMoney:
			r.Cost.add(currency, money.Amount(q.N))
		case reversal || !strings.HasPrefix(q.Meter, "llm_tokens_"):
			others = append(others, q)
		case strings.Contains(q.Meter, "input") || strings.Contains(q.Meter, "cache"):
			r.InputTokens += q.N
		default:
			r.OutputTokens += q.N
		}
	}
	return others
}

// CSVHeader names the columns of Row.CSV.
var CSVHeader = []string{
	"index", "time", "actor", "actor_id", "category", "action", "status", "note", "model", "operation",
	"input_tokens", "output_tokens", "cost", "currency", "session", "kind", "events",
}

// CSV returns the row's cells. The caller must keep a spreadsheet from reading them as formulas.
func (r *Row) CSV() []string {
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	var actor string
	if !r.Actor.ID.IsZero() {
		actor = r.Actor.ID.String()
	}
	events := number(r.Index)
	for _, index := range r.Events {
		events += " " + number(index)
	}
	cost, currency := r.Cost.Cells()
	return []string{
		number(r.Index), r.Time.UTC().Format(time.RFC3339Nano), r.Actor.String(), actor, string(r.Category), r.Text.String(), r.Status, r.Note(),
		display.Line(r.Model), display.Line(r.Operation), number(r.InputTokens), number(r.OutputTokens), cost, currency, display.Line(r.Session), r.Kind, events,
	}
}

// Totals sums rows.
type Totals struct {
	Actions, ModelCalls, ToolCalls, Refused, Unresolved int
	Hidden                                              int // requests that ToolCalls and Refused may lack
	Cost                                                Costs
	Held                                                unresolved.Cost // the most that the unresolved calls can add
	Partial                                             bool            // there are more rows than were counted
}

// Add counts rows.
func (t *Totals) Add(rows []Row) {
	for i := range rows {
		r := &rows[i]
		t.Actions++
		switch {
		case r.Status == Refused || r.Status == "denied":
			t.Refused++
		case r.Category == ModelCall:
			t.ModelCalls++
		case r.Category == ToolCall:
			t.ToolCalls++
		}
		if r.Hidden {
			t.Hidden++
		}
		if r.Status == Unresolved {
			t.Unresolved++
		}
		for currency, amount := range r.Cost {
			t.Cost.add(currency, amount)
		}
		for currency, amount := range r.Held {
			t.Held.Add(currency, amount)
		}
	}
}
