package invoicecsv

import (
	"bytes"
	"encoding/csv"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// sample has every kind of row. The customer pays 90 for 100 of credit, uses 20 and lets 10 expire.
func sample() *invoice.Invoice {
	n := price.MustParse
	return &invoice.Invoice{
		Tenant: "tenant", From: "2027-01-01T00:00:00.25Z", To: "2027-01-20T11:30:00.5+01:00", Currency: "EUR",
		Terms: &invoice.Terms{
			Customer: "customer",
			Fees: []invoice.Fee{
				{Plan: "pro", Name: "base", From: "2027-01-01T00:00:00Z", To: "2027-02-01T00:00:00Z", Days: 31, Of: 31, Amount: "49.00"},
				{Plan: "pro", Name: "support", Days: 10, Of: 31, Amount: "10.00"},
				{Name: "reversed usage of INV-1", Days: 1, Of: 1, Amount: "-3.00", Adjusts: &invoice.Adjustment{}},
			},
			Funds: []invoice.Fund{{ID: "paid", Amount: n("100"), Price: n("90")}, {ID: "free", Amount: n("5")}},
		},
		Items: []invoice.Item{{Charge: "input", Meter: "llm_tokens_input", Unit: "token", Shares: []invoice.Share{
			{Account: "team", Agent: "bot", Units: "3000", Amount: "30.004"}, {Units: "0", Amount: "1"},
		}}},
		Lines: []invoice.Line{
			{Kind: invoice.LineDiscount, Name: "launch", Amount: "-2.00"},
			{Kind: invoice.LinePurchase, Name: "pack", Fund: "paid", Amount: "90.00"},
			{Kind: invoice.LineCredit, Name: "pack", Fund: "paid", Amount: "-20.00"},
			{Kind: invoice.LineCredit, Name: "welcome", Fund: "free", Amount: "-5.00"},
			{Kind: invoice.LineTrueUp, Name: "annual", Amount: "7.00"},
			{Kind: invoice.LineOverage, Name: "annual", Amount: "3.00"},
		},
		Balances: []invoice.Balance{{Fund: "paid", Name: "pack", Drawn: n("20"), Expired: n("10")}, {Fund: "free", Name: "welcome", Drawn: n("5")}},
		Net:      "160.00", Taxes: []invoice.Tax{{Name: "VAT", Percent: "10", Amount: "16.00"}}, Total: "176.00",
		Details: invoice.Details{Number: "INV-2", Seller: "Example Ltd\n1 High St", Buyer: "Acme GmbH\nBerlin"},
	}
}

func read(t *testing.T, write func(io.Writer, *invoice.Invoice) error, inv *invoice.Invoice) (header []string, rows []map[string]string) {
	t.Helper()
	var b bytes.Buffer
	if err := write(&b, inv); err != nil {
		t.Fatal(err)
	}
	records, err := csv.NewReader(&b).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for _, record := range records[1:] {
		row := map[string]string{}
		for i, name := range records[0] {
			row[name] = record[i]
		}
		rows = append(rows, row)
	}
	return records[0], rows
}

func join(row map[string]string, columns string) string {
	var cells []string
	for name := range strings.FieldsSeq(columns) {
		cells = append(cells, row[name])
	}
	return strings.Join(cells, "|")
}

func TestFOCUSRows(t *testing.T) {
	header, rows := read(t, WriteFOCUS, sample())
	const released = "BilledCost,EffectiveCost,ListCost,ContractedCost,BillingCurrency,BillingPeriodStart,BillingPeriodEnd," +
		"ChargePeriodStart,ChargePeriodEnd,ChargeCategory,ChargeDescription,InvoiceId,InvoiceIssuerName,ServiceName,SkuId," +
		"SubAccountId,ConsumedQuantity,ConsumedUnit,PricingQuantity,PricingUnit,x_Agent,x_DelegationLink,x_PriceBook,"
	if got := strings.Join(header, ","); !strings.HasPrefix(got, released) {
		t.Errorf("got header %s, want it to start with %s", got, released)
	}
	var got []string
	for _, row := range rows {
		got = append(got, join(row, "ChargeCategory ChargeClass ChargeDescription BilledCost EffectiveCost PricingQuantity PricingUnit"))
	}
	want := []string{
		"Purchase||base|49.00|49.00|1|Units",
		"Purchase||support|10.00|10.00|10|Days",
		"Adjustment|Correction|reversed usage of INV-1|-3.00|-3.00||",
		"Usage||input|30.004|30.004|3000|token",
		"Usage||input|1|1|0|token",
		"Credit||launch: discount|-2.00|-2.00||",
		"Purchase||pack: credit bought|90.00|0|1|Units",
		"Credit||pack: credit used|-20.00|-2||",
		"Credit||welcome: credit used|-5.00|-5.00||",
		"Purchase||annual: true-up|7.00|7.00|1|Units",
		"Adjustment||annual: overage|3.00|3.00||",
		"Adjustment||pack: credit expired or returned|0|9||",
		"Adjustment||Rounding|-0.004|-0.004||",
		"Tax||VAT|16.00|9.7||",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
	if got, want := join(rows[3], "BillingAccountId BillingAccountName ProviderName ServiceCategory BillingPeriodStart BillingPeriodEnd"),
		"customer|Acme GmbH|Example Ltd|AI and Machine Learning|2027-01-01T00:00:00Z|2027-01-20T10:30:01Z"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The rules are the requirements of FOCUS 1.2 on the columns that are written.
func TestFOCUSRequirements(t *testing.T) {
	anonymous := sample()
	anonymous.Terms, anonymous.Details, anonymous.Lines, anonymous.Balances = nil, invoice.Details{Seller: " \n"}, nil, nil
	anonymous.Net, anonymous.Taxes[0].Amount, anonymous.Total = "31.00", "3.10", "34.10"
	seconds := regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$`)
	for _, inv := range []*invoice.Invoice{sample(), anonymous} {
		header, rows := read(t, WriteFOCUS, inv)
		for name := range strings.FieldsSeq("BillingAccountName ChargeClass ChargeDescription PricingQuantity PricingUnit") {
			if !slices.Contains(header, name) {
				t.Errorf("mandatory column %s is missing", name)
			}
		}
		var sum price.Decimal
		for _, row := range rows {
			sum = sum.Add(price.MustParse(row["BilledCost"]))
			require := func(set bool, columns string) {
				for name := range strings.FieldsSeq(columns) {
					if (strings.TrimSpace(row[name]) != "") != set {
						t.Errorf("%s: got %s %q, want a value: %t", row["ChargeDescription"], name, row[name], set)
					}
				}
			}
			require(true, "BilledCost BillingAccountId BillingCurrency ChargeCategory ContractedCost EffectiveCost "+
				"InvoiceIssuerName ListCost ProviderName PublisherName ServiceCategory ServiceName")
			require(row["ChargeCategory"] == "Usage", "ConsumedQuantity ConsumedUnit")
			require(row["PricingQuantity"] != "", "PricingUnit")
			require(row["SubAccountId"] != "", "SubAccountName")
			switch row["ChargeCategory"] {
			case "Tax":
				require(false, "SkuId SkuPriceId PricingQuantity")
			case "Usage", "Purchase":
				require(true, "SkuId SkuPriceId PricingQuantity")
			}
			for name := range strings.FieldsSeq("BillingPeriodStart BillingPeriodEnd ChargePeriodStart ChargePeriodEnd") {
				if !seconds.MatchString(row[name]) {
					t.Errorf("got %s %q, want whole seconds in UTC", name, row[name])
				}
			}
		}
		if !sum.Equal(price.MustParse(inv.Total)) {
			t.Errorf("BilledCost adds up to %s, want %s", sum, inv.Total)
		}
	}
}

func TestFOCUSRefusesUnreadableValues(t *testing.T) {
	for value, edit := range map[string]func(*invoice.Invoice){
		"=1+1":      func(inv *invoice.Invoice) { inv.Items[0].Shares[0].Units = "=1+1" },
		"1,5":       func(inv *invoice.Invoice) { inv.Taxes[0].Amount = "1,5" },
		"yesterday": func(inv *invoice.Invoice) { inv.Terms.Fees[0].From = "yesterday" },
	} {
		inv := sample()
		edit(inv)
		var b bytes.Buffer
		if err := WriteFOCUS(&b, inv); err == nil || !strings.Contains(err.Error(), value) || b.Len() > 0 {
			t.Errorf("got %v and %d bytes, want an error that names %q", err, b.Len(), value)
		}
	}
}

func TestTextIsNoFormula(t *testing.T) {
	const formula = "=1+1"
	inv := sample()
	inv.Details = invoice.Details{Number: formula, Seller: formula, Buyer: formula}
	inv.Terms.Fees[0].Name, inv.Lines[0].Name, inv.Taxes[0].Name = formula, formula, formula
	item := &inv.Items[0]
	item.Charge, item.Meter, item.Unit, item.Shares[0].Account, item.Shares[0].Agent = formula, formula, formula, formula, formula
	for _, write := range []func(io.Writer, *invoice.Invoice) error{WriteFOCUS, WriteShares} {
		_, rows := read(t, write, inv)
		for _, row := range rows {
			for name, cell := range row {
				if strings.HasPrefix(cell, "=") || strings.HasPrefix(cell, "'-") {
					t.Errorf("got %s %q", name, cell)
				}
			}
		}
	}
}
