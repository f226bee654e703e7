package names

import (
	"slices"
	"testing"
)

func TestSimilar(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"deploy-bot", "d\u0435ploy-bot", true}, // Cyrillic
		{"bot", "\u0412ot", true},               // a Cyrillic capital that looks like B
		{"Erin", "erin", true},
		{"Ian", "ian", true},
		{"Ian", "lan", true},
		{"bot", "b0t", true},
		{"modem", "modern", true},
		{"stra\u00dfe", "STRASSE", true},
		{"ren\u00e9", "rene\u0301", true},
		{"bot", "\uff42\uff4f\uff54", true}, // full width
		{"bot", "b\u200dot\ufe0f", true},
		{"Ada  Lovelace ", "Ada\u00a0Lovelace", true},
		{"ian", "lan", false},
		{"mail", "mall", false},
		{"ren\u00e9", "rene", false},
		{"bot-10", "bot-11", false},
		{"bot-1", "bot1", false},
		{"山田", "山本", false},
	} {
		if got := Similar(c.a, c.b); got != c.want || Similar(c.b, c.a) != got {
			t.Errorf("Similar(%+q, %+q): got %t, want %t in both orders", c.a, c.b, got, c.want)
		}
	}
}

func FuzzSkeletons(f *testing.F) {
	f.Add("D\u0435ploy \u200d\xff")
	f.Fuzz(func(t *testing.T, name string) {
		if keys := Skeletons(name); len(keys) == 0 || len(keys) > 2 || !slices.IsSorted(keys) || !Similar(name, " "+name+" ") {
			t.Errorf("Skeletons(%+q): got %+q, want one or two sorted keys that ignore padding", name, keys)
		}
	})
}
