package control

import "testing"

func TestQuoteEscapesCharactersAfterUnicode15(t *testing.T) {
	for text, want := range map[string]string{
		"Entwickler \"Süd\"\t\U0001fae8": `"Entwickler \"Süd\"\t` + "\U0001fae8" + `"`,
		"\U0001fae9 \u1c89":              `"\U0001fae9 \u1c89"`,
	} {
		if got := quote(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
