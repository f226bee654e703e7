package changereview

import (
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// amountFields are in the unit of the nearest meter, or in the smallest unit of a currency.
var amountFields = []string{
	"Amount", "Beyond", "Burst", "By", "Each", "Excess", "Limit", "Max", "Min", "Over", "Price", "RolloverMax", "TopUpBelow", "TopUpTo", "Total", "UpTo",
}

// unit is what amounts are counted in.
type unit struct{ meter, currency string }

// unitOf returns the unit of a struct's amounts, which is that of its parent unless it names another.
func (d *describer) unitOf(v reflect.Value, parent unit) unit {
	view, now := d.state.View, d.state.NextIndex()
	if f := v.FieldByName("Meter"); f.Kind() == reflect.String {
		return unit{meter: f.String()}
	}
	if f := v.FieldByName("Currency"); f.Kind() == reflect.String {
		return unit{currency: f.String()}
	}
	switch b := v.Interface().(type) {
	case meterkind.FundBody:
		if c, _, ok := customer.LookupCustomer(view, b.Customer, now); ok {
			return unit{currency: c.Currency}
		}
	case meterkind.TopUpBody:
		return d.fundUnit(b.Fund)
	case meterkind.CreditNoteBody:
		if invoice, _, ok := billing.LookupInvoice(view, b.Invoice); ok {
			return unit{currency: invoice.Body.Currency}
		}
	}
	return parent
}

func (d *describer) fundUnit(id nhi.ID) unit {
	if f, ok := billing.LookupFund(d.state.View, id, d.state.NextIndex()); ok {
		return unit{currency: f.Currency}
	}
	return unit{}
}

// measure formats a field of a struct that is stored in another unit than people type.
func (d *describer) measure(of reflect.Type, name string, n uint64, u unit) (text string, ok bool) {
	switch resources := of == reflect.TypeFor[sandbox.Resources](); {
	case slices.Contains(amountFields, name):
		return d.amount(n, u), true
	case resources && name == "CPU":
		return decimal(n, 3) + " cores", true
	case resources && (name == "Memory" || name == "Disk"):
		return strconv.FormatFloat(float64(n)/(1<<20), 'f', -1, 64) + " MiB", true
	case of == reflect.TypeFor[meterkind.OverageTier]() && name == "Rate":
		return decimal(n, 4) + " times the book's price", true
	case of == reflect.TypeFor[meterkind.CallSettleBody]() && name == "Cost":
		return money.Amount(n).String() + ", in the currency of the call's price book", true
	}
	return "", false
}

func (d *describer) amount(n uint64, u unit) string {
	if currency, ok := money.Currency(u.meter); ok {
		return money.Format(n, currency)
	}
	if u.currency != "" {
		return minorText(n, u.currency)
	}
	if u.meter == "" {
		return fmt.Sprintf("%d (in the smallest unit of the currency)", n)
	}
	definition := d.meters[u.meter]
	if stored, ok := catalog.Lookup(d.state.View, u.meter, d.state.NextIndex()); ok && definition == nil {
		definition = &stored.MeterBody
	}
	if definition == nil || definition.Scale == 0 {
		return strconv.FormatUint(n, 10)
	}
	return decimal(n, int(definition.Scale)) + " " + definition.Unit
}

func minorText(n uint64, currency string) string {
	return price.Major(n, currency).Fixed(price.CurrencyPlaces(currency)) + " " + currency
}

// decimal formats n divided by a positive power of ten.
func decimal(n uint64, places int) string {
	divisor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(places)), nil)
	text := new(big.Rat).SetFrac(new(big.Int).SetUint64(n), divisor).FloatString(places)
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
}
