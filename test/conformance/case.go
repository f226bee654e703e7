package conformance

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// A Case is one figure of a peer: parameters and usage in the peer's words, and what came out there.
type Case struct {
	ID, Peer, Model string
	params, usage   *fields
	expected        map[string]json.RawMessage
	all             []*Case // of the file, in its order
}

// Read reads a file of cases.
func Read(path string) ([]*Case, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var list []map[string]json.RawMessage
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	cases := make([]*Case, len(list))
	for i, values := range list {
		c := &Case{expected: map[string]json.RawMessage{}, all: cases}
		head := object("case", values)
		c.ID, c.Peer, c.Model = head.text("id"), head.text("peer"), head.text("model")
		c.params = object("params", nil)
		head.into("params", &c.params.values)
		for _, k := range []string{"source", "note", "recomputed"} {
			head.raw(k)
		}
		rest := map[string]json.RawMessage{}
		for k, v := range values {
			switch {
			case strings.HasPrefix(k, "expected_"):
				c.expected[k] = v
			case !head.asked[k]:
				rest[k] = v
			}
		}
		c.usage = object("usage", rest)
		if err := head.err; err != nil {
			return nil, fmt.Errorf("read %s: case %d: %w", path, i, err)
		}
		if c.ID == "" {
			return nil, fmt.Errorf("read %s: case %d has no id", path, i)
		}
		cases[i] = c
	}
	return cases, nil
}

// An answer is what the engine computed for a case: an amount, a number of units, or named balances.
type answer struct {
	amount   *price.Bill
	units    *price.Decimal
	balances map[string]price.Decimal
}

// models is how a peer's cases are translated.
var models = map[string]func(c *Case) (answer, error){
	"lago":      lago,
	"openmeter": openmeter,
	"flexprice": flexprice,
	"stripe":    tiered,
	"orb":       tiered,
	"zuplo":     openmeter,
	"litellm":   tokens,
}

// otherModels describe balances and aggregations, which the price engine does not compute.
var otherModels = []string{
	"aggregation_weighted_sum", "credit_rollover", "entitlement_grant_burn", "entitlement_grant_rollover", "entitlement_reset",
	"prepaid_rollover", "wallet_drawdown", "wallet_ongoing_balance",
}

// IsAboutPrices reports whether Check can compute the case.
func (c *Case) IsAboutPrices() bool { return !slices.Contains(otherModels, c.Model) }

// Check computes the case and reports a difference from what its peer published, or why it cannot be computed.
func (c *Case) Check() error {
	model := models[c.Peer]
	if model == nil {
		return fmt.Errorf("nothing is known of the peer %q", c.Peer)
	}
	got, err := model(c)
	if err != nil {
		return err
	}
	if err := c.params.done(); err != nil {
		return err
	}
	if err := c.usage.done(); err != nil {
		return err
	}
	if len(c.expected) == 0 {
		return fmt.Errorf("the case expects nothing")
	}
	for key, want := range c.expected {
		if err := got.agrees(key, want); err != nil {
			return fmt.Errorf("%s %s: %w", c.Peer, c.Model, err)
		}
	}
	return nil
}

// agrees compares one expected value.
func (a answer) agrees(key string, want json.RawMessage) error {
	if key == "expected_balance" {
		return a.balance(want)
	}
	var w price.Decimal
	if err := json.Unmarshal(want, &w); err != nil {
		return err
	}
	places := 0
	if _, fraction, ok := strings.Cut(strings.Trim(string(want), `"`), "."); ok {
		places = len(fraction)
	}
	var got price.Decimal
	switch {
	case key == "expected_units" && a.units != nil:
		got = *a.units
		if places > 2 {
			got = got.Round(places, price.HalfUp) // published with so many digits
		}
	case key == "expected_amount_cents" && a.amount != nil:
		got = a.amount.Amount.Mul(price.Int(100))
	case key == "expected_amount" && a.amount != nil:
		// Up to two digits it is what was billed, with more the amount before it was rounded.
		got = a.amount.Amount
		if places > 2 {
			got = a.amount.Exact.Round(places, price.HalfUp)
		}
	default:
		return fmt.Errorf("the model has no %s", key)
	}
	if !got.Equal(w) {
		return fmt.Errorf("got %s, want %s", got, w)
	}
	return nil
}

func (a answer) balance(want json.RawMessage) error {
	var w map[string]price.Decimal
	if err := json.Unmarshal(want, &w); err != nil {
		return err
	}
	for name, want := range w {
		got, ok := a.balances[name]
		if !ok {
			return fmt.Errorf("the model has no balance %q", name)
		}
		if !got.Equal(want) {
			return fmt.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	return nil
}

func amount(b price.Bill, err error) (answer, error) { return answer{amount: &b}, err }

// sumOf is an answer that is one amount, rounded as money is.
func sumOf(book *price.Book, d price.Decimal) (answer, error) {
	return amount(price.Bill{Exact: d, Amount: book.Round(d)}, nil)
}

func units(d price.Decimal) (answer, error) { return answer{units: &d}, nil }
