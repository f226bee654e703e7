package kind

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func FuzzTokenBody(f *testing.F) {
	f.Add(canon.MustMarshal(TokenBody{Claim: 7, Token: nhi.Digest{1}}))
	f.Add(canon.MustMarshal(TokenBody{Claim: 7}))
	f.Fuzz(func(t *testing.T, raw []byte) {
		b, err := DecodeTokenBody(raw)
		if err != nil {
			return
		}
		if got, err := b.Encode(); err != nil || !bytes.Equal(got, raw) || b.Token == (nhi.Digest{}) {
			t.Errorf("got %x, %v, want %x with a token", got, err, raw)
		}
	})
}
