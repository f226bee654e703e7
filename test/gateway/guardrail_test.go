package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/guardrail"
)

func spareSkipsNoGuardrail(t *testing.T, s *scenario) {
	p := s.newProvider()
	g := s.newGateway(passThrough(p, object{"guardrail": object{"name": "dlp", "url": guardrail.Start(t), "on_failure": "allow"}}))
	a, r := s.newAgent(dollar), request{size: 2000}
	spares := g.awaitSpares(a, r)
	sent := len(p.Bill().Calls)
	blocked := g.fail(a, request{fields: object{"user": guardrail.CardNumber}}, http.StatusBadRequest, "guardrail_blocked")
	wantSpare(t, blocked, spares)
	equal(t, "calls at the provider", len(p.Bill().Calls), sent)

	dir := t.TempDir()
	s.run(t, "ledger", "trust", "--out", dir+"/trust.txt")
	for verdict, reply := range map[string]*reply{
		"blocked": blocked, "passed": g.succeed(a, r), "allowed_failure": g.succeed(a, request{fields: object{"user": guardrail.Crash}}),
	} {
		file := dir + "/" + verdict + ".creto-call"
		s.run(t, "inference", "proof", fmt.Sprint(reply.callID()), "--out", file)
		if out, want := s.run(t, "verify", file, "--trust", dir+"/trust.txt"), fmt.Sprintf(`"dlp": %q`, verdict); !strings.Contains(out, want) {
			t.Errorf("the report lacks %s:\n%s", want, out)
		}
	}
}
