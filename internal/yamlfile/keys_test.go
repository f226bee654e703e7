package yamlfile

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func flowMapping(keys int) string {
	var text strings.Builder
	for i := range keys {
		fmt.Fprintf(&text, "k%d: v, ", i)
	}
	return "{" + text.String() + "}"
}

func TestKeysAreLimitedBeforeDecoding(t *testing.T) {
	const tooMany = "line 2: the mapping has 5001 keys; write at most 5000"
	for _, text := range []string{"on: true\ntags: " + flowMapping(maxKeys+1), "on: true\nitems: [" + flowMapping(maxKeys+1) + "]"} {
		if err := CheckKeyCounts([]byte(text)); fmt.Sprint(err) != tooMany {
			t.Errorf("CheckKeyCounts(%.30q) = %.200v, want %q", text, err, tooMany)
		}
	}
	const duplicate = "line 3: duplicate key, first used in line 2"
	repeated := []byte("name:\n" + strings.Repeat("  a: b\n", maxKeys))
	for _, err := range []error{DecodeConfig(repeated, new(sample)), Peek(repeated, new(sample))} {
		if fmt.Sprint(err) != duplicate {
			t.Errorf("got %.200v, want %q", err, duplicate)
		}
	}
	// Other formats, such as that of creto apply, can have more keys.
	var s sample
	if err := DecodeConfig([]byte("tags: "+flowMapping(maxKeys+1)), &s); err != nil {
		t.Fatal(err)
	}
	if len(s.Tags) != maxKeys+1 {
		t.Errorf("got %d tags, want %d", len(s.Tags), maxKeys+1)
	}
}

func TestManyValuesOnOneLine(t *testing.T) {
	const count = 20_000
	type item struct {
		Name string
		Wait time.Duration
	}
	text := "# first\n[" + strings.Repeat(`{name: "é\u00a0", wait: '2d'}, `, count) + "]"
	var items []item
	if err := DecodeConfig([]byte(text), &items); err != nil {
		t.Fatal(err)
	}
	if got, want := items[count-1], (item{"é\u00a0", 48 * time.Hour}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
