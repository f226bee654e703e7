package wire

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"testing"
)

// checkIndex compares lookups with scanning, for v and all that it contains. It returns v's depth.
func checkIndex(t *testing.T, x *index, v value) (depth int) {
	if x.textSize(v) != noIndex.textSize(v) || x.jsonSize(v) != jsonSize(v) {
		t.Fatalf("%s: got sizes %d and %d, want %d and %d", v, x.textSize(v), x.jsonSize(v), noIndex.textSize(v), jsonSize(v))
	}
	if v.kind() != '{' && v.kind() != '[' {
		return 0
	}
	for i := 1; ; {
		got, end := x.child(v, i)
		if want, _ := noIndex.child(v, i); !bytes.Equal(got, want) {
			t.Fatalf("got child %s, want %s", got, want)
		} else if got == nil {
			return depth + 1
		}
		i, depth = end, max(depth, checkIndex(t, x, got))
	}
}

// FuzzIndex compares newIndex with jsontext, and its lookups with scanning. Each ~ is replaced with a long text.
func FuzzIndex(f *testing.F) {
	for _, s := range []string{``, `\n\"\\\/`, `\`, `\x`, `\u00e9`, `\u00e`, `\u00eg`, `\ud83d`, `\uDE00`, `\ud83d\ude00`, "é", "\xff", "\n", `"`} {
		f.Add(`{"a":["~` + s + `","` + s + `~"]}`)
	}
	for _, s := range []string{`{"~" :1,"~" :2}`, `{"~a" :1,"~b" :2}`, `{"a":"~","\u0061":"~"}`, `"~`, `"~"`, `["~""~"]`,
		`]~[`, `[["~"}]`, `[["~"]`, ` [[],{"a":[{}],"b":[["~½"],"[~"]},1e9] `, strings.Repeat("[", 200) + `"~"` + strings.Repeat("]", 200),
		`[` + strings.Repeat(`[[[["~"]]]],`, 9) + `[]]`, // more values than the index keeps
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		doc := []byte(strings.ReplaceAll(s, "~", strings.Repeat("x", minIndexed)))
		x := newIndex(doc)
		if want := jsontext.Value(doc).IsValid(); want != (x != nil) {
			t.Fatalf("%q: got valid %t, want %t", doc, !want, want)
		}
		if x != nil && x.levels <= 2*maxDepth {
			if want := checkIndex(t, x, trim(doc)); x.levels != want {
				t.Errorf("%q: got %d levels, want %d", doc, x.levels, want)
			}
		}
	})
}

func TestIndexWithLargeOutline(t *testing.T) {
	long := quote(strings.Repeat("x", minIndexed))
	doc := []byte(`{"a":[` + long + strings.Repeat(",0", maxOutline) + `],"b":` + long + `}`)
	if newIndex(doc) == nil {
		t.Error("distinct keys: got invalid, want valid")
	}
	if newIndex(bytes.Replace(doc, []byte(`"b"`), []byte(`"a"`), 1)) != nil {
		t.Error("duplicate key: got valid, want invalid")
	}
}

func TestIndexIgnoresOtherDocuments(t *testing.T) {
	long := strings.Repeat("x", minIndexed)
	x, other := newIndex(value(`["`+long+`",1]`)), value(`["`+long+`xx"]`)
	checkIndex(t, x, other)
}
