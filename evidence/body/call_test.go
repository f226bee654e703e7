package body

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestSettlementWithCountsRoundTrips(t *testing.T) {
	raw := canon.MustMarshal(kind.CallSettleBody{
		Call: 7, Unresolved: true, Counts: []kind.TokenCount{{Key: [16]byte{1}, Tokens: 9}},
		HoldCost: 5, HoldBounds: map[string]uint64{kind.TokensInput: 3}, OutputLimit: 4096,
	})
	shown, err := FromCBOR(kind.CallSettle, raw)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(shown)
	if err != nil {
		t.Fatal(err)
	}
	if back, err := FromJSON(kind.CallSettle, text); err != nil || !bytes.Equal(back, raw) || !bytes.Contains(text, []byte(`"hold_cost"`)) {
		t.Errorf("%s: got %x, %v, want %x", text, back, err, raw)
	}
}
