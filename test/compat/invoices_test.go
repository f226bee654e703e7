package compat

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// TestContinueInvoices issues May's invoices after three months of invoices that applied included
// units by calendar month. A subscription costs 10 EUR and includes 100 tokens from the 28th. Each
// customer used 100 tokens on 29 April, and another 100 for 5 EUR on 2 May.
func TestContinueInvoices(t *testing.T) {
	lane.E2E(t)
	dir := unpack(t, level8Invoices)
	renew(t, dir)
	u := &user{start(t, dir, resumeClock(t, level8Invoices)), cli{bin: currentBinary(t), files: dir}}
	defer u.stop()
	u.Clock.Advance(22 * 24 * time.Hour)
	u.run("account create --type project") // commits an event in June

	for customer, want := range map[string]string{
		"Plain":    "15.00",
		"Adjusted": "15.00", // April's invoice has credited its reversal
		"Reversed": "10.00", // March's 5 EUR were reversed in May
		"Interim":  "10.00", // an interim invoice has billed the tokens
		"Canceled": "5.00",  // it has no subscription left
		"Prepaid":  "5.00",  // its wallet has 10 EUR left
	} {
		number := u.issueByAPI(customer, "2024-05")
		u.run("invoice download " + number + " --out may")
		u.expect("invoice verify may/"+number+".json --trust trust.txt", "total", want)
	}
}

// issueByAPI issues a customer's invoice with the release's token, and returns its number.
func (u *user) issueByAPI(customer, period string) string {
	t := u.t
	t.Helper()
	url := u.Servers()[0].APIURL() + "/v1/tenants/-/customers/" + u.run("customer show -q "+customer) + "/invoices"
	code, text := request(t, "POST", url, readText(t, u.files, "invoice.token"), `{"period": "`+period+`"}`)
	if code != http.StatusOK {
		t.Fatalf("invoice of %s: got %d %s", customer, code, text)
	}
	var invoice struct{ Issued struct{ Number string } }
	check(t, json.Unmarshal([]byte(text), &invoice))
	return invoice.Issued.Number
}
