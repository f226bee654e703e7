package cursor

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOpen(t *testing.T) {
	const refused = 0
	for _, c := range []struct {
		text, destination string
		next              uint64
	}{
		{`{"log":"a","destination":"kafka","next":7}`, Kafka, 7},
		{`{"log":"b","destination":"kafka","next":7}`, Kafka, refused},
		{`{"log":"a","destination":"file","next":7}`, Kafka, refused},
		{"12\n", Kafka, 12},
		{"12\n", File, refused},
		{"-1", Kafka, refused},
		{"", Kafka, refused},
		{"99999999999999999999", Kafka, refused},
	} {
		path := filepath.Join(t.TempDir(), "cursor")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Open(path, "a", c.destination)
		if (err != nil) != (c.next == refused) || err == nil && got.Next != c.next {
			t.Errorf("%q for %s: got %+v, %v, want next %d", c.text, c.destination, got, err, c.next)
		}
		if err == nil {
			got.Close()
		}
	}
}
