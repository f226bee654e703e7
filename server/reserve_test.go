package server

import (
	"crypto/rand"
	"testing"

	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

func TestOnlySafetyActionsUseTheReserve(t *testing.T) {
	key, err := nhi.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	envelope := func(kind string) []byte {
		e, err := newEvent(rand.Reader, nhi.Digest{1}, nhi.ID{}, kind, nhi.ID{2}, 1, []byte{0xa0})
		if err != nil {
			t.Fatal(err)
		}
		payload, err := e.Encode()
		if err != nil {
			t.Fatal(err)
		}
		signed, err := nhi.SignEvent(key, payload)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := signed.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	for _, tt := range []struct {
		kinds []string // none: a seal
		want  bool
	}{
		{[]string{oversightkind.Stop, registry.KindRevoke}, true},
		{[]string{ledger.KindAct}, true},
		{[]string{ledger.KindMember}, true},
		{[]string{meterkind.Usage}, false},
		{[]string{oversightkind.Stop, meterkind.Usage}, false},
		{nil, false},
	} {
		c := ledger.Command{Type: ledger.CommandSeal, Time: 1, Epoch: 1}
		if tt.kinds != nil {
			c = ledger.Command{Type: ledger.CommandEvents, Time: 1}
		}
		for _, kind := range tt.kinds {
			c.Envelopes = append(c.Envelopes, envelope(kind))
		}
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got := isUrgent(data); got != tt.want {
			t.Errorf("%v: got urgent %t, want %t", tt.kinds, got, tt.want)
		}
	}
}
