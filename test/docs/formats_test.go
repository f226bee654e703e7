package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/test/lane"
)

// constant is one string or number that a package of ours calls by a name.
type constant struct {
	name, typ, value string
	file             string
}

// constants returns the constants of the packages below some folders, whose values are literals. One without a type has that of the one
// before it in its group, as long as these have one.
func constants(t *testing.T, dirs ...string) (out []constant) {
	t.Helper()
	set := token.NewFileSet()
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join(root, filepath.FromSlash(dir)), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "ledgertest") {
				return err
			}
			f, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, decl := range f.Decls {
				g, ok := decl.(*ast.GenDecl)
				if !ok || g.Tok != token.CONST {
					continue
				}
				for _, spec := range g.Specs {
					v := spec.(*ast.ValueSpec)
					typ := ""
					if id, ok := v.Type.(*ast.Ident); ok {
						typ = id.Name
					}
					for i, name := range v.Names {
						if i >= len(v.Values) {
							continue
						}
						lit, ok := v.Values[i].(*ast.BasicLit)
						if !ok {
							continue
						}
						value := lit.Value
						if lit.Kind == token.STRING {
							if value, err = strconv.Unquote(lit.Value); err != nil {
								return err
							}
						}
						out = append(out, constant{name.Name, typ, value, path})
					}
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return out
}

var kindName = regexp.MustCompile(`^(system|admin|identity|delegation|time|node|quota|policy|approval|sandbox|attestation)(\.[a-z_]+)+$`)

// TestFormatsKnowEverythingOnTheLog: whatever can stand on a log (a kind of leaves, a type of commands, a context of signatures) is
// described in docs/formats.md, which second implementations are written from.
func TestFormatsKnowEverythingOnTheLog(t *testing.T) {
	lane.Reads(t, ".")
	b, err := os.ReadFile(filepath.Join(root, "docs", "formats.md"))
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	kinds := make(map[string]string)
	for _, k := range domains.New().Kinds() {
		kinds[k.Name] = "the binary"
	}
	types, contexts := 0, 0
	for _, c := range constants(t, "access/kind", "access/change/request", "ledger/segment", "meter/subaccount", "ledger", "nhi", "messaging", "meter", "oversight", "sandbox") {
		switch {
		case c.typ == "" && kindName.MatchString(c.value), c.typ == "" && strings.HasPrefix(c.name, "Kind") && !strings.ContainsAny(c.value, " /") && strings.Contains(c.value, "."):
			kinds[c.value] = c.file
		case c.typ == "CommandType":
			types++
			if row := regexp.MustCompile(fmt.Sprintf(`(?m)^\| %s \| %s \|`, c.value, strings.ToLower(strings.TrimPrefix(c.name, "Command")))); !row.MatchString(text) {
				t.Errorf("command %s has no row | %s | … in docs/formats.md", c.name, c.value)
			}
		case c.typ == "Context" && strings.HasPrefix(c.value, "creto/"):
			contexts++
			if !strings.Contains(text, "`"+c.value+"`") {
				t.Errorf("signature context %s (%s) is not in docs/formats.md", c.value, c.name)
			}
		}
	}
	documented := make(map[string]bool)
	for _, row := range regexp.MustCompile("(?m)^\\| (`[a-z][^|]*`)[^|]* \\|").FindAllStringSubmatch(text, -1) {
		for _, span := range codeSpan.FindAllStringSubmatch(row[1], -1) {
			documented[span[1]] = true
		}
	}
	for name, where := range kinds {
		if !documented[name] {
			t.Errorf("kind %s (%s) has no row in docs/formats.md", name, where)
		}
	}
	for name := range documented {
		if kindName.MatchString(name) && kinds[name] == "" {
			t.Errorf("docs/formats.md describes kind %s, which nothing knows", name)
		}
	}
	if len(kinds) < 60 || types < 11 || contexts < 10 {
		t.Errorf("found %d kinds, %d types of commands and %d contexts: the test looks in the wrong place", len(kinds), types, contexts)
	}
}
