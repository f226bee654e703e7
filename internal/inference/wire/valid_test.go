package wire

import (
	"bytes"
	"strings"
	"testing"

	"github.com/go-json-experiment/json/jsontext"
)

// FuzzValidJSON compares validJSON with jsontext. Each ~ is replaced with a long text.
func FuzzValidJSON(f *testing.F) {
	for _, s := range []string{``, `\n\"\\\/`, `\`, `\x`, `\u00e9`, `\u00e`, `\u00eg`, `\ud83d`, `\uDE00`, `\ud83d\ude00`, "é", "\xff", "\n", `"`} {
		f.Add(`{"a":["~` + s + `","` + s + `~"]}`)
	}
	for _, s := range []string{`{"~" :1,"~" :2}`, `{"~a" :1,"~b" :2}`, `{"a":"~","\u0061":"~"}`, `"~`, `"~"`, `["~""~"]`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		doc := []byte(strings.ReplaceAll(s, "~", strings.Repeat("x", minLongString)))
		if got, want := validJSON(doc), jsontext.Value(doc).IsValid(); got != want {
			t.Errorf("validJSON(%q): got %t, want %t", doc, got, want)
		}
	})
}

func TestValidJSONWithLargeOutline(t *testing.T) {
	long := quote(strings.Repeat("x", minLongString))
	doc := []byte(`{"a":[` + long + strings.Repeat(",0", maxOutline) + `],"b":` + long + `}`)
	if !validJSON(doc) {
		t.Error("distinct keys: got invalid, want valid")
	}
	if validJSON(bytes.Replace(doc, []byte(`"b"`), []byte(`"a"`), 1)) {
		t.Error("duplicate key: got valid, want invalid")
	}
}
