package audit

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

func TestTimeAfterAnElectionIsNoException(t *testing.T) {
	f := newFixture(t)
	add := func(code verify.QualityCode, certificate ...byte) string {
		f.add("usage", body{}, func(l *verify.Leaf) { l.Quality.Code, l.Quality.Cert = code, certificate })
		return fmt.Sprint(len(f.tenant.Leaves) - 1)
	}
	carried := add(verify.QualityCarried, 1)
	uncertified, stale := add(verify.QualityCarried), add(verify.QualityStale, 1)
	add(verify.QualityGood, 2)
	dir, _ := f.build(packOfAll())
	equal(t, "harmless", column(dir, "entries/carried-time.csv", "index"), carried)
	equal(t, "exceptions", column(dir, "entries/degraded-time.csv", "index"), uncertified, stale)
}
