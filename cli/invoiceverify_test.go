package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/exit"
)

// The ledger issued this invoice with included units by calendar month, which bills 5 EUR too little.
func TestVerifyWrongInvoice(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/wrong-invoice")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	want := func(code int, text string, flags ...string) {
		t.Helper()
		got, stdout, stderr := runApp(t, nil, append([]string{"invoice", "verify", "INV-000001.json"}, flags...)...)
		if got != code || !strings.Contains(stdout+stderr, text) {
			t.Errorf("%q: got exit code %d, want %d and %q:\n%s%s", flags, got, code, text, stdout, stderr)
		}
	}
	want(exit.Local, "no trust file")
	want(exit.Different, "give a total of 36.00 EUR", "--trust", "trust.txt")
	want(exit.Different, `"verdict": "wrong"`, "--trust", "trust.txt", "-o", "json")

	if err := os.WriteFile("INV-000001.pdf", []byte("%PDF-1.7\n%\xe2\xe3\xcf\xd3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := runApp(t, nil, "invoice", "verify", "INV-000001.pdf"); code != exit.Local || !strings.Contains(stderr, "such as INV-000001.json") {
		t.Errorf("a PDF: got exit code %d and %q, want the name of the JSON file", code, stderr)
	}

	text, err := os.ReadFile("INV-000001.json")
	if err == nil {
		err = os.WriteFile("INV-000001.json", []byte(strings.ReplaceAll(string(text), `"31.00"`, `"36.00"`)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	want(exit.Malformed, "31.00", "--trust", "trust.txt")
}
