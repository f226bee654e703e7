package ledger

import (
	"encoding/json"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestForwardRecordHasItems(t *testing.T) {
	item := func(model string, tokens, cost uint64) kind.CallItem {
		return kind.CallItem{Quantities: map[string]uint64{"tokens": tokens}, Dims: map[string]string{"model": model}, Cost: cost}
	}
	items := []kind.CallItem{item("s", 5, 10), item("l", 70, 900)}
	body := kind.CallSettleBody{Call: 1, Quantities: map[string]uint64{"tokens": 75}, Dims: items[0].Dims, Cost: 910, Items: items}
	payload, err := body.Encode()
	if err != nil {
		t.Fatal(err)
	}
	leaf := verify.Leaf{
		V: 1, Slot: 1, Index: 2, Time: 1, Kind: kind.CallResolved, Payload: nhi.PayloadDigest(payload), Cause: &verify.Cause{},
		Quantities: kind.CallQuantities(body.Quantities, "USD", body.Cost),
	}
	encoded, err := leaf.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var r forwardRecord
	if err := r.readUsage(&cretov1.EventView{Leaf: encoded, Payload: payload}); err != nil {
		t.Fatal(err)
	}
	const want = `[{"quantities":{"cost_usd":10,"tokens":5},"dimensions":{"model":"s"}},{"quantities":{"cost_usd":900,"tokens":70},"dimensions":{"model":"l"}}]`
	if got, err := json.Marshal(r.Items); err != nil || string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
