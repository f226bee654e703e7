package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// An exception allows one finding in a function. With anything, the check does not enter the function,
// or does not follow what is stored in the field.
type exception struct{ name, finding, reason string }

const anything = "anything"

var applyExceptions = []exception{
	{"ledger.Damaged", anything, "it stops the node, whose store is corrupt"},
	{"ledger/internal/store.Failure.Do", anything, "it waits for a write unless the disk fails, which stops the node"},
	{"ledger/internal/store.Failure.Err", anything, "it reports that the disk has failed, which stops the node"},
	{"ledger.apply.recovered", "runtime/debug.Stack", "the stack goes into the error that stops the node"},
	{"ledger.Snapshot.evicted", anything, "only the view of a snapshot reads the archive, and Apply's has none"},
	{"nhi/callerteam.Ancestors", anything, "Apply sets this field itself, in oversight.CallerTeam; clients store RPCs in it"},
	{"nhi/callerteam.Supervision", anything, "as for Ancestors"},
	{"ledger.apply.commit", "select", "it wakes a worker after the commit"},
	{"ledger.Log.noteReclaim", "select", "it wakes a worker after the commit"},
	{"ledger.Log.trim", "map order", "it evicts from a cache, by age"},
	{"meter/kind.CallReserveBody.Shrink", "map order", "each key changes only its own bound"},
	{"meter/kind.CallSettleBody.checkItems", "map order", "each key changes only its own sum"},
	{"ledger/verify.validKeyName", "unicode.IsSpace", "Unicode 15 and 17 have the same spaces"},
	{"ledger/update.Manifest.Check", "strings.ToLower", "only ASCII names pass"},
	{"meter/kind.MoneyMeter", "strings.ToLower", "only ASCII codes pass"},
	{"meter/kind.MoneyCurrency", "strings.ToUpper", "only ASCII codes pass"},
	{"meter/money.ParseCurrency", "strings.ToUpper", "only ASCII codes pass"},
	{"meter/money.ParseCurrency", "golang.org/x/text/currency.ParseISO", "it reads a fixed table; a change to that needs a feature level"},
}

// TestApplyIsDeterministic checks all code that Apply can run on a server, in whichever package.
//
// It does not see into other modules, or through reflection. It does not know where data came from,
// such as a time that a constructor stored in a handler. It trusts that a sort has no ties, and that
// the calls in a search of a map have no effects.
func TestApplyIsDeterministic(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // nearly all that is read stays
	r := checkDeterminism(loadProgram(t, Module+"/server"), "ledger.Log.Apply", applyExceptions)
	for _, f := range r.findings {
		t.Errorf("%s: Apply must be deterministic, but uses %s (see docs/architecture.md)\n\t%s", f.position, f.what, strings.Join(f.chain, "\n\t> "))
	}
	for _, e := range r.unused {
		t.Errorf("the exception for %s in %s is no longer used; remove it", e.finding, e.name)
	}

	// The check finds these by itself. The list only shows that it still works.
	for pkg := range strings.FieldsSeq(`
		access/consent access/provision sandbox/sandboxtoken access/signin
		access/workload access/change/request oversight/control/counter
		notify/expiry oversight/gap notify access/setuprun
		meter/subaccount server/domains ledger messaging meter nhi/registry oversight sandbox`) {
		if !r.packages[pkg] {
			t.Errorf("the check reached no function of %s", pkg)
		}
	}
}

// TestDeterminismCheckFinds expects a finding on exactly those lines of a program that say "// want".
func TestDeterminismCheckFinds(t *testing.T) {
	const dir = "test/arch/testdata/apply"
	stale := exception{dir + "/handlers.pure", "time.Now", "it once read the clock"}
	r := checkDeterminism(loadProgram(t, Module+"/"+dir+"/handlers"), dir+".Log.Apply", []exception{
		{dir + "/handlers.excepted", "select", "only this finding is allowed"},
		{dir + "/handlers.notEntered", anything, "nothing below it is checked"},
		stale,
	})

	source, err := os.ReadFile("testdata/apply/handlers/handlers.go")
	if err != nil {
		t.Fatal(err)
	}
	want := map[int]string{}
	for i, line := range strings.Split(string(source), "\n") {
		if _, what, ok := strings.Cut(line, "// want "); ok {
			want[i+1] = what
		}
	}
	got := map[int]string{}
	var chain string
	for _, f := range r.findings {
		got[f.position.Line] += f.what
		if f.what == "os.Hostname" {
			chain = strings.ReplaceAll(strings.Join(f.chain, " > "), "test/arch/testdata/", "")
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings by line (-want +got):\n%s", diff)
	}
	const wantChain = "apply.Log.Apply > apply.Handler.Decide > apply/handlers.handler.Decide > apply/handlers.io"
	if chain != wantChain {
		t.Errorf("got the chain %q, want %q", chain, wantChain)
	}
	if !slices.Equal(r.unused, []exception{stale}) {
		t.Errorf("got the unused exceptions %v, want %v", r.unused, stale)
	}
}

type finding struct {
	position token.Position
	what     string
	chain    []string
}

type determinismReport struct {
	findings []finding
	unused   []exception
	packages map[string]bool // in which a function was checked
}

func checkDeterminism(p *program, root string, exceptions []exception) determinismReport {
	r := determinismReport{unused: slices.Clone(exceptions), packages: map[string]bool{}}
	isExcepted := func(name, what string) bool {
		matches := func(e exception) bool { return e.name == name && e.finding == what }
		r.unused = slices.DeleteFunc(r.unused, matches)
		return slices.ContainsFunc(exceptions, matches)
	}
	reported := map[string]bool{}
	p.walk(root, func(f fragment, chain []string) bool {
		if isExcepted(chain[len(chain)-1], anything) {
			return false
		}
		if _, isFunc := f.Node.(*ast.FuncDecl); isFunc {
			pkg, _, _ := strings.Cut(f.owner, ".")
			r.packages[pkg] = true
		}
		ast.PreorderStack(f.Node, nil, func(n ast.Node, parents []ast.Node) bool {
			what := nondeterminism(f.info, n, parents)
			if what == "" || isExcepted(f.owner, what) {
				return true
			}
			position := p.fset.Position(n.Pos())
			if key := fmt.Sprint(position.Filename, position.Line, what); !reported[key] {
				reported[key] = true
				r.findings = append(r.findings, finding{position, what, chain})
			}
			return true
		})
		return true
	})
	return r
}
