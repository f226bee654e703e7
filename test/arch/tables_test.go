package arch

import (
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
)

// TestTablesStayInTheirRanges checks that each table is declared once, in its component's range.
func TestTablesStayInTheirRanges(t *testing.T) {
	ranges := []struct { // the first matching directory applies
		dir        string
		first, end uint64
	}{
		{"ledger/outbox", level.OutboxTables, level.MessagingTables},
		{"ledger/update", level.UpdateTables, level.SharedTables},
		{"ledger", level.LedgerTables, level.RegistryTables},
		{"nhi/registry", level.RegistryTables, level.MeterTables},
		{"billing/stored.go", level.InvoicingTables, level.InferenceTables},
		{"billing/payment.go", level.InvoicingTables, level.InferenceTables},
		{"billing/stripe/collect.go", level.InvoicingTables, level.InferenceTables},
		{"gateway/calls", level.InferenceTables, level.ApproverTables},
		{"access/people", level.ApproverTables, level.UpdateTables},
		{"billing/stripe", level.StripeTables, level.OutboxTables},
		{"billing", level.BillingTables, level.StripeTables},
		{"meter/import.go", level.ImportTables, level.InvoicingTables},
		{"meter/rename.go", level.ImportTables, level.InvoicingTables},
		{"meter", level.MeterTables, level.OversightTables},
		{"oversight", level.OversightTables, level.SandboxTables},
		{"sandbox", level.SandboxTables, level.BillingTables},
		{"messaging", level.MessagingTables, level.ImportTables},
	}
	inRange := func(file string, table uint64) bool {
		if table >= level.SharedTables {
			return true
		}
		for _, r := range ranges {
			if within(file, r.dir) {
				return r.first <= table && table < r.end
			}
		}
		return false
	}
	declaration := regexp.MustCompile(`(?m)^(?:const |\t)([tT]able[A-Z]\w*) [\w. ]*= (0x[0-9a-f]{2})\b`)
	tree, declared := os.DirFS("../.."), map[uint64]string{}
	err := fs.WalkDir(tree, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || within(file, "test") {
			return err
		}
		source, err := fs.ReadFile(tree, file)
		if err != nil {
			return err
		}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			table, err := strconv.ParseUint(m[2], 0, 8)
			if err != nil {
				return err
			}
			if !inRange(file, table) {
				t.Errorf("%s: %s = %s is outside its range in ledger/level", file, m[1], m[2])
			}
			if other, taken := declared[table]; taken {
				t.Errorf("%s: table %s is also declared in %s", file, m[2], other)
			}
			declared[table] = file
		}
		return nil
	})
	if err != nil || len(declared) == 0 {
		t.Fatalf("found %d tables: %v", len(declared), err)
	}
}
