package doctor

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/ledger/level"
)

func TestStrictIgnoresWarningsNewerThanTheCluster(t *testing.T) {
	for _, c := range []struct {
		name     string
		founding []uint32 // by node
		want     int
	}{
		{"created by an earlier release", []uint32{level.V5, level.V5, level.V5}, 1},
		{"one node knows only the active level", []uint32{level.V6, level.V5, level.V6}, 1},
		{"created with the warning", []uint32{level.V6, level.V6, level.V6}, 0},
		{"unknown", []uint32{0, 0, 0}, 0},
	} {
		nodes := healthy()
		for i := range nodes {
			nodes[i].FoundingLevel = c.founding[i]
			nodes[i].Status.Backup.OnDataDisk = true
		}
		nodes[0].Status.DiskFreeBytes = 15 << 30
		r := &Report{Now: now}
		r.CheckCluster(nodes, nil)
		if got, want := problems(t, r), []string{"warning backup", "warning disk a"}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", c.name, got, want)
		}
		if got := r.CountNewerWarnings(); got != c.want {
			t.Errorf("%s: got %d newer warnings, want %d", c.name, got, c.want)
		}
	}
}

func TestOlderNodesReportTheActiveLevel(t *testing.T) {
	if got := FoundingLevel(metadata.Pairs(FoundingLevelHeader, "5"), 7); got != 5 {
		t.Errorf("got level %d with a header, want 5", got)
	}
	if got := FoundingLevel(nil, 6); got != 6 {
		t.Errorf("got level %d without a header, want 6", got)
	}
}

// A new warning must either use addedIn, or be listed as one that an upgrade alone cannot cause.
func TestEveryWarningIsClassified(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, name := range files {
		if name == "doctor.go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); ok {
				if format := unmarkedWarning(call); format != "" {
					got = append(got, name+" "+format)
				}
			}
		}
	}
	text, err := os.ReadFile("testdata/strict.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("see the top of testdata/strict.txt (-listed +in the code):\n%s", diff)
	}
}

// unmarkedWarning returns the message's format if a call can add a warning without addedIn.
func unmarkedWarning(call *ast.CallExpr) string {
	switch function := types.ExprString(call.Fun); {
	case strings.Contains(function, ".addedIn("):
		return ""
	case strings.HasSuffix(function, ".warn"):
		return types.ExprString(call.Args[1])
	case strings.HasSuffix(function, ".add"):
		return types.ExprString(call.Args[2])
	}
	return ""
}
