package lost

import (
	"encoding/json"
	"testing"
)

func TestNullIsNoCost(t *testing.T) {
	var u Usage
	if err := json.Unmarshal([]byte(`{"cost": {"cost_usd": null}}`), &u); err == nil {
		t.Errorf("got the cost %v, want an error", u.Cost)
	}
	if err := json.Unmarshal([]byte(`{"cost": {"cost_usd": 7}}`), &u); err != nil || u.Cost["cost_usd"] != 7 {
		t.Errorf("got the cost %v (%v), want 7", u.Cost, err)
	}
}
