package gzipbytes

import "testing"

func TestDecompress(t *testing.T) {
	packed := Compress([]byte("hello"))
	if got, err := Decompress(packed, 5); err != nil || string(got) != "hello" {
		t.Errorf("at the limit: got %q, %v, want hello", got, err)
	}
	if got, err := Decompress(packed, 4); err == nil {
		t.Errorf("above the limit: got %q, want an error", got)
	}
	for n := range len(packed) {
		if got, err := Decompress(packed[:n], 5); err == nil {
			t.Errorf("first %d bytes: got %q, want an error", n, got)
		}
	}
}
