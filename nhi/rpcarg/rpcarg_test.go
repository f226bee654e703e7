package rpcarg

import (
	"bytes"
	"errors"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestID(t *testing.T) {
	want := nhi.ID{1, 2}
	if got, err := OptionalID("agent", want[:]); got != want || err != nil {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if got, err := OptionalID("agent", nil); !got.IsZero() || err != nil {
		t.Errorf("empty optional field: got %v, %v; want the zero ID", got, err)
	}
	const text = "rpc error: code = InvalidArgument desc = tenant has 0 bytes, want 16"
	if _, err := ID("tenant", nil); err == nil || err.Error() != text {
		t.Errorf("empty required field: got %v, want %s", err, text)
	}
}

func TestPageSize(t *testing.T) {
	for requested, want := range map[uint32]int{0: 100, 1: 1, 1000: 1000, 1 << 31: 1000} {
		if got := PageSize(requested); got != want {
			t.Errorf("PageSize(%d) = %d, want %d", requested, got, want)
		}
	}
}

func TestHexCursor(t *testing.T) {
	if got, err := HexCursor("01ff", 2); !bytes.Equal(got, []byte{1, 0xff}) || err != nil {
		t.Errorf("got %x, %v; want 01ff", got, err)
	}
	for cursor, want := range map[string]error{"": nil, "zz": ErrCursor, "010203": ErrCursor} {
		if got, err := HexCursor(cursor, 2); got != nil || !errors.Is(err, want) {
			t.Errorf("HexCursor(%q) = %x, %v; want nil, %v", cursor, got, err, want)
		}
	}
}
