package accounting

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

func TestSpool(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	open := func() (*Spool, []spooled) {
		t.Helper()
		s, err := OpenSpool(dir, log)
		if err != nil {
			t.Fatal(err)
		}
		return s, s.left
	}
	add := func(s *Spool, call uint64) *segment {
		t.Helper()
		body, _ := kind.CallSettleBody{Call: call}.Encode()
		payload, _ := new(Client).newEvent(Caller{}, kind.CallSettle, body).Encode()
		seg, err := s.add(payload)
		if err != nil {
			t.Fatal(err)
		}
		return seg
	}
	wantSegments := func(want int) {
		t.Helper()
		if files, _ := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix)); len(files) != want {
			t.Fatalf("got segments %v, want %d", files, want)
		}
	}

	first, _ := open()
	if _, err := OpenSpool(dir, log); err == nil {
		t.Error("two gateways opened one directory")
	}
	for call := uint64(1); ; call++ {
		if first.done(add(first, call)); first.current == nil {
			break
		}
	}
	wantSegments(0)
	_, _ = add(first, 1).file.WriteString("\npwEBAlgg") // a record that was cut off
	add(first, 2)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}

	second, left := open()
	defer second.Close()
	if len(left) != 2 || second.replica != first.replica {
		t.Fatalf("got %d events for replica %x, want 2 for %x", len(left), second.replica, first.replica)
	}
	second.done(left[0].segment)
	wantSegments(1)
	second.done(left[1].segment)
	wantSegments(0)
}
