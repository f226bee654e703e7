package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/test/clitest"
	"github.com/creto-systems/creto/test/lane"
)

// TestPricesPage prices the usage of docs/reference/billing.md by its book, and demands the table that stands there. -update writes it.
func TestPricesPage(t *testing.T) {
	lane.Reads(t, "docs/reference/billing.md")
	const path = "../docs/reference/billing.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	fence := func(name string) (text string, at []int) {
		m := regexp.MustCompile("(?s)```" + name + "\n(.*?)```").FindSubmatchIndex(page)
		if m == nil {
			t.Fatalf("no example %q", name)
		}
		return string(page[m[2]:m[3]]), m[2:4]
	}
	args := []string{"price", "simulate"}
	for _, name := range []string{"book", "usage"} {
		text, _ := fence("yaml " + name)
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--"+name, file)
	}
	var out, talk bytes.Buffer
	env := &cmdenv.Env{Args: args, In: strings.NewReader(""), Out: &out, Err: &talk, Getenv: func(string) string { return "" }}
	if code := Run(t.Context(), env); code != exit.OK {
		t.Fatalf("got exit code %d: %s", code, &talk)
	}
	want, at := fence("text cost")
	if *clitest.Update {
		page = append(append(append([]byte(nil), page[:at[0]]...), out.Bytes()...), page[at[1]:]...)
		if err := os.WriteFile(path, page, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("the table differs; -update writes it anew (-want +got):\n%s", diff)
	}
}
