package daemon

import "testing"

// The regular renewal is not due before the test's deadline.
func TestSlowStartRepeatsTheOffer(t *testing.T) {
	template := testTemplate("code", 1)
	w := newWorld(t, "lease: 5m", template)
	w.await("the template's offer", func() bool { return len(w.offers) > 0 && len(w.lastOffer().Templates) == 1 })
	release := make(chan struct{})
	defer close(release)
	var before int
	w.set(func() { before, w.intercept = len(w.offers), holdUntil(release) })
	w.assign(1, template)
	w.await("two more offers", func() bool { return len(w.offers) >= before+2 })
}
