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
	for text, want := range map[string]string{
		"on: true\ntags: " + flowMapping(maxKeys+1):         tooMany,
		"on: true\nname: " + flowMapping(maxKeys+1):         tooMany,
		"on: true\nitems: [" + flowMapping(maxKeys+1) + "]": tooMany,
		"name:\n" + strings.Repeat("  a: b\n", maxKeys):     "line 3: duplicate key, first used in line 2",
	} {
		if err := DecodeConfig([]byte(text), new(sample)); fmt.Sprint(err) != want {
			t.Errorf("DecodeConfig(%.30q) = %.200v, want %q", text, err, want)
		}
		if err := Peek([]byte(text), new(sample)); fmt.Sprint(err) != want {
			t.Errorf("Peek(%.30q) = %.200v, want %q", text, err, want)
		}
	}
	var s sample
	if err := DecodeConfig([]byte("tags: "+flowMapping(maxKeys)), &s); err != nil {
		t.Fatal(err)
	}
	if len(s.Tags) != maxKeys {
		t.Errorf("got %d tags, want %d", len(s.Tags), maxKeys)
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
