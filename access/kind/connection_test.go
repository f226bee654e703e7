package kind

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func FuzzDecodeConnection(f *testing.F) {
	id := nhi.ID{1}
	for _, b := range []Body{
		&ConnectBody{Human: id, Server: "tickets"}, &DisconnectBody{Human: id, Server: "tickets"},
		&RotateTokensBody{Human: id, Server: "tickets", Connection: 7, Rotation: 1, Sealed: "text"},
	} {
		f.Add(b.Kind(), canon.MustMarshal(b))
	}
	f.Fuzz(func(t *testing.T, kind string, raw []byte) {
		if b, err := DecodeConnection(kind, raw); err == nil && !bytes.Equal(canon.MustMarshal(b), raw) {
			t.Errorf("got the encoding %x, want %x", canon.MustMarshal(b), raw)
		}
	})
}
