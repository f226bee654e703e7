package names

import (
	"strings"
	"testing"
)

func TestMixedWords(t *testing.T) {
	for text, want := range map[string]string{
		"pay p\u0430yp\u0430l.com now": "p\u0430yp\u0430l",
		"d\u0435ploy-bot":              "d\u0435ploy",
		"\xffg\u03bf\u200bogle":        "g\u03bf\u200bogle",
		"\U0001d5c9aypal":              "\U0001d5c9aypal",
		"deploy-bot, café, IT-отдел":   "",
		"Tシャツを3枚 ❤️ 10μs":              "",
		"می\u200cخواهم Ελλάδα":         "",
	} {
		var got []string
		for _, w := range MixedWords(text) {
			got = append(got, text[w[0]:w[1]])
		}
		if strings.Join(got, " ") != want || MixesScripts(text) != (want != "") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
