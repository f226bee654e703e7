package reconcile

import (
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

// The pack's bills have a credit, a priority meter, an unknown model and two parts, all of which give
// other findings under the current rules.
func TestPackOfFormatV1Verifies(t *testing.T) {
	trust := must(verify.ParseTrust(must(os.ReadFile("testdata/pack-v1.trust"))))
	result, err := VerifyPack(t.Context(), "testdata/pack-v1", trust, evidence.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const want = `"Vertex AI" (model_service): 1, 4100.00 USD`
	if got := strings.Join(result.Report.NotProved, "\n"); !strings.Contains(got, want) {
		t.Errorf("got the limits %s, want %s", got, want)
	}
}
