package kind

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func FuzzDecodeSCIM(f *testing.F) {
	id, digest := nhi.ID{1}, nhi.Digest{2}
	for _, b := range []Body{
		&SCIMUserBody{Human: id, UserName: digest, Active: true}, &SCIMLinkBody{Human: id, Subject: digest},
		&SCIMGroupBody{Group: id, Name: "eng"}, &SCIMMemberBody{Human: id, Group: id, Subject: digest, Groups: []string{"eng"}},
		&ProfileBody{Human: id},
	} {
		f.Add(b.Kind(), canon.MustMarshal(b))
	}
	f.Fuzz(func(t *testing.T, kind string, raw []byte) {
		if b, err := DecodeSCIM(kind, raw); err == nil && !bytes.Equal(canon.MustMarshal(b), raw) {
			t.Errorf("got the encoding %x, want %x", canon.MustMarshal(b), raw)
		}
	})
}
