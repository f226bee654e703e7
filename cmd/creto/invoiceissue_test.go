package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/invoice"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Usage without a price holds an invoice up before anybody is asked to issue it, and what is taken back of an earlier period does not.
func TestUnpricedInvoiceIsNotIssued(t *testing.T) {
	disk := invoice.Unknown{Meter: "disk", Of: map[string]string{"region": "eu", "class": "cold"}, Units: "3", Events: 1}
	back := invoice.Unknown{Meter: "disk", Units: "-3", Events: 1}
	const refusal, said = "no later invoice would have it: 3 of disk (class=cold, region=eu)\n", "not billed, because the price book does not cover it: 3 of disk"
	for _, tt := range []struct {
		name     string
		unpriced []invoice.Unknown
		flags    []string
		want     string // "" = neither refused nor mentioned
	}{
		{"unpriced", []invoice.Unknown{back, disk}, nil, refusal},
		{"left out on purpose", []invoice.Unknown{disk}, []string{"--leave-unpriced"}, said},
		{"taken back", []invoice.Unknown{back}, nil, ""},
	} {
		b, err := json.Marshal(&invoice.Invoice{Version: invoice.Version, Unpriced: tt.unpriced})
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "november.json")
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		code, out, text := runApp(t, nil, append([]string{"invoice", "issue", path}, tt.flags...)...)
		if code != exitLocal || out != "" || !strings.Contains(text, tt.want) || strings.Contains(text, "disk") != (tt.want != "") {
			t.Errorf("%s: got %d, stdout %q, stderr %q, want %q", tt.name, code, out, text, tt.want)
		}
	}
}

// A total below zero goes to the ledger as a refund, and comes back with its sign.
func TestRefundKeepsItsSign(t *testing.T) {
	id := strings.Repeat("a", 25) + "y"
	b, err := issueBody(&invoice.Invoice{
		Tenant: id, From: rfc3339(1), To: rfc3339(2), Book: invoice.BookRef{SHA256: strings.Repeat("0a", 32)}, Currency: "EUR", Terms: &invoice.Terms{Customer: id}, Total: "-4.20",
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := issuedRowOf(&cretov1.Invoice{Currency: b.Currency, Total: b.Total, Refund: b.Refund}).Total; got != "-4.20" {
		t.Errorf("got %s, want -4.20", got)
	}
}
