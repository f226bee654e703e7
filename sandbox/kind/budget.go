package kind

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// Event kinds of the budgets of runs. They need feature level 7. The budgets are not fields of
// sandbox.create and sandbox.template, because released nodes and verifiers decode those strictly.
const (
	SetBudget         = "sandbox.budget"          // the run's creator: BudgetBody
	SetTemplateBudget = "sandbox.template.budget" // an admin: TemplateBudgetBody
)

// Amount is an exact amount of money with its ISO 4217 code and without trailing zeros, such as
// "0.25 USD". The empty Amount is no budget.
type Amount string

// The scale of an Amount is that of money meters.
const (
	amountPlaces  = 9
	unitsPerWhole = 1_000_000_000
)

// NewAmount returns a number of billionths of a currency as an Amount.
func NewAmount(units uint64, currency string) Amount {
	number := fmt.Sprintf("%d.%0*d", units/unitsPerWhole, amountPlaces, units%unitsPerWhole)
	return Amount(strings.TrimSuffix(strings.TrimRight(number, "0"), ".") + " " + currency)
}

// Split is the inverse of NewAmount. It returns zero values for any other text.
func (a Amount) Split() (units uint64, currency string) {
	number, currency, _ := strings.Cut(string(a), " ")
	whole, fraction, _ := strings.Cut(number, ".")
	units, err := strconv.ParseUint(whole+fraction+strings.Repeat("0", max(amountPlaces-len(fraction), 0)), 10, 63)
	isCode := len(currency) == 3 && strings.Trim(currency, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
	if err != nil || !isCode || NewAmount(units, currency) != a {
		return 0, ""
	}
	return units, currency
}

// Within reports whether a is at most limit, in the same currency. Any amount is within no limit.
func (a Amount) Within(limit Amount) bool {
	units, currency := a.Split()
	most, limitCurrency := limit.Split()
	return limit == "" || currency == limitCurrency && units <= most
}

func checkBudget(field string, a Amount) error {
	if units, _ := a.Split(); units == 0 {
		return invalid(field, "must be an amount above zero, such as 5 USD")
	}
	return nil
}

// BudgetBody is the body of sandbox.budget. It replaces the budget that a run has from its template,
// once and before the run's first model call.
type BudgetBody struct {
	Claim  uint64 `cbor:"1,keyasint"`
	Budget Amount `cbor:"2,keyasint"`
}

// Check validates the body.
func (b *BudgetBody) Check() error { return checkBudget("budget", b.Budget) }

// Encode returns the canonical body.
func (b *BudgetBody) Encode() ([]byte, error) { return encode("budget", b) }

// DecodeBudgetBody parses and validates the body of sandbox.budget.
func DecodeBudgetBody(body []byte) (*BudgetBody, error) { return decode[BudgetBody]("budget", body) }

// TemplateBudgetBody is the body of sandbox.template.budget. It replaces both amounts for new runs of
// a template, and stays until the template is removed.
type TemplateBudgetBody struct {
	Name    string `cbor:"1,keyasint"`
	Default Amount `cbor:"2,keyasint,omitempty"`
	Max     Amount `cbor:"3,keyasint,omitempty"`
}

// Initial returns the budget of a run that asks for none.
func (b *TemplateBudgetBody) Initial() Amount { return cmp.Or(b.Default, b.Max) }

// Check validates the body.
func (b *TemplateBudgetBody) Check() error {
	if err := checkBudget("budget", b.Default); b.Default != "" && err != nil {
		return err
	}
	if err := checkBudget("max_budget", b.Max); b.Max != "" && err != nil {
		return err
	}
	if !b.Initial().Within(b.Max) {
		return invalid("budget", fmt.Sprintf("%s must be at most max_budget, %s, and in its currency", b.Default, b.Max))
	}
	return checkTemplate(b.Name)
}

// Encode returns the canonical body.
func (b *TemplateBudgetBody) Encode() ([]byte, error) { return encode("template budget", b) }

// DecodeTemplateBudgetBody parses and validates the body of sandbox.template.budget.
func DecodeTemplateBudgetBody(body []byte) (*TemplateBudgetBody, error) {
	return decode[TemplateBudgetBody]("template budget", body)
}

// RunEndRef returns the cause's reference of a run's closing leaf. It repeats the budget, so every
// evidence file has it, even one from a release that knows no budgets, and nobody can leave it out.
func RunEndRef(claim uint64, budget Amount) []byte {
	return append(binary.BigEndian.AppendUint64(nil, claim), budget...)
}

// BudgetInRef returns the budget in a result of RunEndRef.
func BudgetInRef(ref []byte) Amount { return Amount(ref[min(8, len(ref)):]) }
