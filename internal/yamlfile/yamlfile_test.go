package yamlfile

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestRoundTripKeepsDigitsAndStrings(t *testing.T) {
	const want = `{"price":0.1000000000000000000001,"limit":9007199254740993,"list":["1","true","a: b\n\u0001",true,null],"empty":{}}`
	text, err := Marshal(json.RawMessage(want))
	if err != nil || !bytes.HasPrefix(text, []byte("price: ")) {
		t.Fatalf("Marshal = %s, %v; want block-style YAML", text, err)
	}
	if got, err := ToJSON(text); err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestToJSONErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                "empty",
		"a: 1\n---\nb: 2": "more than one",
		"a: &x 1\nb: *x":  "line 2: YAML aliases",
	} {
		if _, err := ToJSON([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
