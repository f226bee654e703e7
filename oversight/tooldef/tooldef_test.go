package tooldef

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestDigestFollowsOnlyTheMeaning(t *testing.T) {
	digest := func(list string) string {
		var tools []json.RawMessage
		if err := json.Unmarshal([]byte(list), &tools); err != nil {
			t.Fatal(err)
		}
		return New(NewServer("a", "a"), Canonical(ByName(tools)["t"])).Digest
	}
	for _, c := range []struct {
		name, before, after string
		same                bool
	}{
		{"order and spelling", `[{"name":"t","s":{"a":1.0,"b":"é"}},{"name":"u"}]`, `[{"name":"u","x":1}, {"s": {"b":"\u00e9","a":1}, "name":"t"}]`, true},
		{"a description", `[{"name":"t","description":"a"}]`, `[{"name":"t","description":"b"}]`, false},
		{"a large integer", `[{"name":"t","max":9007199254740992}]`, `[{"name":"t","max":9007199254740993}]`, false},
		{"a repeated member", `[{"name":"t","d":"a","d":"z"}]`, `[{"name":"t","d":"b","d":"z"}]`, false},
		{"a second tool of that name", `[{"name":"t"}]`, `[{"name":"t","d":1},{"name":"t"}]`, false},
		{"the order of two such tools", `[{"name":"t"},{"name":"t","d":1}]`, `[{"name":"t","d":1},{"name":"t"}]`, true},
		{"a removal", `[{"name":"t"}]`, `[]`, false},
	} {
		if same := digest(c.before) == digest(c.after); same != c.same {
			t.Errorf("%s: got the same digest: %t, want %t", c.name, same, c.same)
		}
	}
}

func TestLargeDefinitionFitsInARequest(t *testing.T) {
	const maxCheckpoint, maxReference = 65536, 512
	long := strings.Repeat("é", 1000)
	server := NewServer(long, long)
	d := New(server, []byte(`{"description":"`+strings.Repeat(`\u0001`, 100_000)+`"}`))
	raw, _ := hex.DecodeString(d.Digest)
	want := Reference{server.Address, nhi.Digest(raw)}
	if got := Decode(d.Encode(), want.Digest); got == nil || !got.TooLarge || got.Description == "" || len(d.Encode()) > maxCheckpoint {
		t.Errorf("got %d bytes, want a short definition with the start of the description", len(d.Encode()))
	}
	if Decode(d.Encode(), nhi.Digest{1}) != nil {
		t.Error("got a definition for another digest")
	}
	got, others := Split(append(want.Memory(), "doc"))
	if got != want || !slices.Equal(others, []string{"doc"}) || len(want.Memory()[0]) > maxReference || len(server.Address) > MaxAddress {
		t.Errorf("got %v and %q, want %v and doc, within the limits", got, others, want)
	}
}
