package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/cli/exit"
)

// Usage without a price holds an invoice up before anybody is asked to issue it, also if its amount is negative.
func TestUnpricedInvoiceIsNotIssued(t *testing.T) {
	disk := invoice.Unknown{Meter: "disk", Of: map[string]string{"region": "eu", "class": "cold"}, Units: "3", Events: 1}
	back := invoice.Unknown{Meter: "disk", Units: "-3", Events: 1}
	const refusal, said = "no later invoice would bill it: 3 of disk (class=cold, region=eu)\n", "usage without a price is not billed: 3 of disk"
	for _, tt := range []struct {
		name     string
		unpriced []invoice.Unknown
		flags    []string
		want     string
	}{
		{"unpriced", []invoice.Unknown{disk}, nil, refusal},
		{"left out on purpose", []invoice.Unknown{disk}, []string{"--leave-unpriced"}, said},
		{"negative", []invoice.Unknown{back}, nil, "no later invoice would bill it: -3 of disk\n"},
	} {
		var inv invoice.Invoice
		if err := json.Unmarshal([]byte(emptyInvoice()), &inv); err != nil {
			t.Fatal(err)
		}
		inv.Unpriced = tt.unpriced
		b, err := json.Marshal(&inv)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "november.json")
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		code, out, text := runApp(t, nil, append([]string{"invoice", "issue", path}, tt.flags...)...)
		if code != exit.Local || out != "" || !strings.Contains(text, tt.want) {
			t.Errorf("%s: got %d, stdout %q, stderr %q, want %q", tt.name, code, out, text, tt.want)
		}
	}
}
