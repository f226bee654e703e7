package rest

import (
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestEntitlementOf(t *testing.T) {
	own, parent := []byte{1}, []byte{2}
	type counters = []*cretov1.Counter
	monthly := &cretov1.Counter{Account: own, Mode: "block", Limit: 100, Charged: 30, Remaining: 70}
	for _, tt := range []struct {
		name     string
		counters counters
		scale    uint32
		want     entitlementValue // zero: no entitlement
	}{
		{"within the limit", counters{monthly}, 0, entitlementValue{true, "70", "30", "0"}},
		{"scaled", counters{monthly}, 3, entitlementValue{true, "0.07", "0.03", "0"}},
		{"beyond a hard limit", counters{{Account: own, Mode: "block", Limit: 100, Charged: 100, Over: 20}}, 0, entitlementValue{false, "0", "120", "20"}},
		{"after a raise", counters{{Account: own, Mode: "block", Limit: 150, Charged: 100, Over: 40, Remaining: 10}}, 0, entitlementValue{true, "10", "140", "0"}},
		{"beyond a soft limit", counters{{Account: own, Mode: "overage", Limit: 100, Carried: 5, Excess: 120}}, 0, entitlementValue{true, "0", "120", "15"}},
		{"tighter daily quota", counters{monthly, {Account: own, Mode: "block", Limit: 10, Charged: 4, Remaining: 6}}, 0, entitlementValue{true, "6", "4", "0"}},
		{"rolling period", counters{{Account: own, Mode: "block", Limit: 10, Charged: 1, Earlier: 3, Remaining: 6}}, 0, entitlementValue{true, "6", "4", "0"}},
		{"exhausted parent", counters{monthly, {Account: parent, Mode: "block", Limit: 500, Charged: 500}}, 0, entitlementValue{false, "0", "30", "0"}},
		{"exhausted rate limit", counters{monthly, {Account: own, Mode: "throttle", Limit: 5}}, 0, entitlementValue{false, "70", "30", "0"}},
		{"only a rate limit", counters{{Account: own, Mode: "throttle", Limit: 5, Remaining: 2}}, 0, entitlementValue{HasAccess: true, Balance: "2"}},
		{"only a parent's quota", counters{{Account: parent, Mode: "block", Limit: 500, Remaining: 500}}, 0, entitlementValue{}},
	} {
		var uses []quotaUse
		for _, c := range tt.counters {
			uses = append(uses, countedUse(c, tt.scale))
		}
		if got, ok := entitlementOf(uses, [][]byte{own}); got != tt.want || ok != (tt.want != entitlementValue{}) {
			t.Errorf("%s: got %+v, %t, want %+v", tt.name, got, ok, tt.want)
		}
	}
}
