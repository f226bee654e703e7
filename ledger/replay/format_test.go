package replay_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/replay"
	"github.com/creto-systems/creto/nhi/registry"
)

var entries = []ledger.Entry{{Index: 4, Term: 1, Data: []byte("first")}, {Index: 7, Term: 2, Data: []byte("second")}}

func written(t testing.TB, entries ...ledger.Entry) (*replay.File, []byte) {
	key := ledgertest.NewIdentity(t, "node", registry.Node).Key
	f := &replay.File{
		Header: replay.Header{V: 1, From: 3, To: 7}, Key: key.Public().ID(), Skips: [][]byte{[]byte("order")}, Erasures: []replay.Erasure{{Slot: 1, Leaf: 9}},
	}
	var b bytes.Buffer
	err := replay.Write(&b, f, key, func(add func(ledger.Entry) error) (err error) {
		for _, e := range entries {
			err = errors.Join(err, add(e))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return f, b.Bytes()
}

func TestReadWhatWasWritten(t *testing.T) {
	want, data := written(t, entries...)
	var visited []ledger.Entry
	got, err := replay.Read(bytes.NewReader(data), func(e ledger.Entry) error {
		visited = append(visited, e)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got) + cmp.Diff(entries, visited); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestReadRefusesDamage(t *testing.T) {
	_, data := written(t, entries...)
	_, short := written(t, entries[0])
	_, unordered := written(t, entries[0], entries[0], entries[1])
	files := [][]byte{short, unordered, append(bytes.Clone(data), 0)}
	for i := 0; i < len(data); i += 29 {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		files = append(files, flipped, data[:i])
	}
	for i, file := range files {
		if _, err := replay.Read(bytes.NewReader(file), nil); !errors.Is(err, replay.ErrDamaged) {
			t.Errorf("file %d: got %v, want ErrDamaged", i, err)
		}
	}
}

func TestInterruptedDownloadIsNoDamage(t *testing.T) {
	_, data := written(t, entries...)
	_, err := replay.Read(io.MultiReader(bytes.NewReader(data[:100]), iotest.ErrReader(io.ErrUnexpectedEOF)), nil)
	if !errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, replay.ErrDamaged) {
		t.Errorf("got %v, want the reader's error", err)
	}
}

func FuzzRead(f *testing.F) {
	_, data := written(f, entries...)
	f.Add(data)
	f.Add(data[:len(data)/2])
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := replay.Read(bytes.NewReader(data), nil); err != nil && !errors.Is(err, replay.ErrDamaged) {
			t.Errorf("got %v, want ErrDamaged", err)
		}
	})
}
