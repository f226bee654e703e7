package gateway

import (
	"testing"
	"testing/synctest"

	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/nhi"
)

func TestRefreshedTokenWaitsForEarlierSettlement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache callers
		add := func(token, agent byte) *caller {
			return cache.add(&caller{Caller: accounting.Caller{Token: nhi.Digest{token}, Agent: nhi.ID{agent}}})
		}
		settled := add(1, 1).settlements.Add()
		waits := func(c *caller) chan struct{} {
			done := make(chan struct{})
			go func() {
				defer close(done)
				c.settlements.Wait(t.Context(), func() {})
			}()
			return done
		}
		ended := func(done chan struct{}) bool {
			synctest.Wait()
			select {
			case <-done:
				return true
			default:
				return false
			}
		}
		refreshed, stranger := waits(add(2, 1)), waits(add(3, 2))
		if ended(refreshed) || !ended(stranger) {
			t.Errorf("got refreshed token done: %t, other agent done: %t; want only the other agent done", ended(refreshed), ended(stranger))
		}
		if settled(); !ended(refreshed) {
			t.Error("the refreshed token still waits after the settlement")
		}
	})
}
