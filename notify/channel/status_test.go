package channel

import (
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestHealthHidesPastErrors(t *testing.T) {
	for c, want := range map[*cretov1.Channel]string{
		{Status: StatusOK, LastError: "old"}:                    "ok:",
		{Status: StatusUnused, LastError: "old"}:                "unused:",
		{Status: StatusDisabled, LastError: "gone"}:             "disabled:gone",
		{LastError: "old", LastFailureNs: 1, LastDeliveryNs: 2}: "ok:",
		{LastError: "new", LastFailureNs: 2, LastDeliveryNs: 1}: "failing:new",
		{}: "unused:",
	} {
		if status, problem := Health(c); status+":"+problem != want {
			t.Errorf("%v: got %s:%s, want %s", c, status, problem, want)
		}
	}
}
