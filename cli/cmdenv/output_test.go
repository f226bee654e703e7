package cmdenv

import (
	"encoding/json"
	"math"
	"testing"

	"github.com/creto-systems/creto/internal/shellword"
)

func TestCount(t *testing.T) {
	for n, want := range map[Count]string{0: "0", 1 << 53: "9007199254740992", 1<<53 + 1: `"9007199254740993"`, math.MaxUint64: `"18446744073709551615"`} {
		b, err := json.Marshal(n)
		if err != nil || string(b) != want {
			t.Errorf("JSON of %d: got %s, %v, want %s", n, b, err, want)
		}
	}
}

func TestShellQuote(t *testing.T) {
	for in, want := range map[string]string{"a/b-c.d": "a/b-c.d", "": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$(x)": "'$(x)'", "a\nb": "'a\nb'"} {
		if got := shellword.Quote(in); got != want {
			t.Errorf("quote %q: got %s, want %s", in, got, want)
		}
	}
}
