package kind

import (
	"bytes"
	"strings"
	"testing"
)

func TestCanonicalArguments(t *testing.T) {
	for text, want := range map[string]string{
		``: `{}`,
		` { "b": [1.50, null, 1e400, 12345678901234567890], "a b": "\u00e9<\/>", "": {} } `: `{"":{},"a b":"é</>","b":[1.50,null,1e400,12345678901234567890]}`,
	} {
		if got, err := CanonicalArguments([]byte(text)); err != nil || string(got) != want {
			t.Errorf("CanonicalArguments(%s) = %s, %v; want %s", text, got, err, want)
		}
	}
	largest := `{"a":"` + strings.Repeat("x", MaxArguments-8) + `"}`
	if got, err := CanonicalArguments([]byte(largest)); err != nil || len(got) != MaxArguments {
		t.Errorf("the largest arguments gave %d bytes, %v", len(got), err)
	}
	for text, want := range map[string]string{
		`[]`:                           "not a JSON object",
		`{} {}`:                        "not one JSON object",
		`{"secret":1,"\u0073ecret":2}`: "repeat a member's name",
		`{"secret":"\ud800"}`:          "not valid Unicode",
		`{"secret":`:                   "not valid JSON",
		`{"ab"` + largest[4:]:          "the limit is 1048576",
		`{"a":` + strings.Repeat("[", MaxArgumentDepth): "nested deeper",
	} {
		if _, err := CanonicalArguments([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("CanonicalArguments(%.40s) = %v; want %q", text, err, want)
		}
	}
}

func TestPlainParameters(t *testing.T) {
	got, err := PlainParameters([]byte(`{"purpose":"<x>","purpose_":1.0,"gone":null,"n":[0.50,12345678901234567890]}`))
	if want := `{"n":["0.5","12345678901234567890"],"purpose_":"<x>","purpose__":1}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func FuzzCanonicalArguments(f *testing.F) {
	f.Add([]byte(`{"b":[1.50,null,-0],"a":"\u00e9"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		once, err := CanonicalArguments(text)
		if err != nil {
			return
		}
		if twice, err := CanonicalArguments(once); err != nil || !bytes.Equal(once, twice) {
			t.Fatalf("%s became %s, %v", once, twice, err)
		}
	})
}
