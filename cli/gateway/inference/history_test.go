package inference

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

func TestHistoryShowsGuardrailVerdicts(t *testing.T) {
	v := viewRecord(&modelcall.Record{
		Leaf: new(verify.Leaf), Reservation: &kind.CallReserveBody{Currency: "USD"}, Status: modelcall.Settled,
		End: &kind.CallSettleBody{Dims: map[string]string{
			"guardrail": "dlp:passed_partial", "guardrail_unchecked": "file,image", "bedrock_guardrail": "abc:2:passed",
		}},
	})
	if got, want := fmt.Sprint(v.Guardrails), "[dlp:passed_partial abc:2:passed]"; got != want {
		t.Errorf("got the cell %s, want %s", got, want)
	}
	const want = `"guardrails":[{"name":"dlp","verdict":"passed_partial","unchecked":["file","image"]},` +
		`{"name":"abc:2","verdict":"passed","bedrock":true}]`
	if got, err := json.Marshal(v); err != nil || !strings.Contains(string(got), want) {
		t.Errorf("got %s and the error %v, want %s", got, err, want)
	}
}
