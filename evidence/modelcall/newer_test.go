package modelcall

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

// A newer cluster can price a call by a rule that this release does not know.
func TestCostOfNewerCluster(t *testing.T) {
	for _, level := range []uint64{verify.MaxFeatureLevel, verify.MaxFeatureLevel + 1} {
		w := newWorld()
		w.Level = level
		e := w.evidence(func(c *call) { c.settle.Cost-- })
		if r, _, err := w.verify(e, Bodies{}); r.OK || errors.Is(err, verify.ErrNewerVersion) != (level > verify.MaxFeatureLevel) {
			t.Errorf("other cost at level %d: got %v", level, err)
		}
		e.Settlement = w.evidence(nil).Settlement
		if r, _, err := w.verify(e, Bodies{}); r.OK || r.Failure.Class != verify.ClassTampering {
			t.Errorf("settlement of another call at level %d: got %v, want tampering", level, err)
		}
	}
}
