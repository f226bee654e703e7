package gateway

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/fakes/provider"
)

func finishedCallsLeaveNoHold(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	for _, api := range textAPIs {
		for _, stream := range []bool{false, true} {
			g.succeed(a, request{api: api, stream: stream, script: "reasoning=5"})
			g.succeed(a, request{api: api, stream: stream, limit: 20, script: "output=50"})
			if reply := g.send(a, request{api: api, stream: stream, script: "status=400"}); reply.StatusCode != http.StatusBadRequest || !bytes.Contains(reply.body, []byte("scripted error")) {
				t.Errorf("got %s, want the provider's error", reply)
			}
		}
	}
	g.succeed(a, request{api: embeddings, model: provider.Embed})
	equal(t, "token count", string(g.succeed(a, request{api: countTokens, script: "input=7"}).body), `{"input_tokens":7}`)
	equal(t, "settled calls with a cost", s.audit().settledCalls, 13)
	charged, held, _ := s.budget(a.account, "total")
	equal(t, "charged", charged, p.Bill().Total)
	equal(t, "held", held, 0)
}

// The imported book has ceiling prices for unknown models. They must not count as a price.
func unpricedCallIsRefused(_ *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	for _, api := range []string{chat, responses, messages, embeddings} {
		g.fail(a, request{api: api, model: "fake-unlisted"}, http.StatusBadRequest, "model_not_priced")
	}
	s.checkNothingSent()
}

func inputInFinalDeltaCounts(t *testing.T, s *scenario) {
	_, g := s.basic()
	reply := g.succeed(s.newAgent(dollar), request{api: messages, stream: true, size: 1000, script: "usage=final input=900 cache_read=300 output=10"})
	equal(t, "cost", s.cost(reply), 600*3000+300*300+10*15000)
}

func cumulativeUsageIsNotSummed(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	for _, api := range []string{chat, messages} {
		reply := g.succeed(a, request{api: api, stream: true, script: "usage=cumulative input=50 output=40 chunks=8"})
		equal(t, "words", reply.words(), 8)
		equal(t, "cost", s.cost(reply), 50*3000+40*15000)
	}
}

func cachedStreamCostsSameAsPlainCall(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	for _, api := range textAPIs {
		for _, stream := range []bool{false, true} {
			reply := g.succeed(a, request{api: api, stream: stream, size: 1000, script: "input=1000 cache_read=700 cache_write=200 output=10"})
			equal(t, fmt.Sprintf("cost of %s, stream %t", api, stream), s.cost(reply), 100*3000+700*300+200*3750+10*15000)
		}
	}
}

func limitUsesFieldUpstreamHonors(t *testing.T, s *scenario) {
	p := s.newProvider()
	p.SetScript(provider.Script{Output: 5000, Chunks: 1, Ignore: "max_completion_tokens"})
	g, a := s.newGateway(passThrough(p, object{"limit_field": "max_tokens", "default_output": 30})), s.newAgent(dollar)
	for _, c := range []struct {
		request request
		want    int64
	}{
		{request{limit: 20}, 20},
		{request{limit: 500}, 500}, // a stated limit is never lowered
		{request{limit: -1}, 30},
		{request{limit: -1, api: responses}, 30},
		{request{limit: 20, fields: object{"n": 3}}, 60},
	} {
		reserved := s.call(g.succeed(a, c.request)).reserved
		equal(t, "billed output", lastCall(p).Tokens.Output, c.want)
		equal(t, "reserved output", int64(reserved.Bounds[kind.TokensOutput]), c.want)
	}
}

func longContextReservesHigherRate(t *testing.T, s *scenario) {
	p := s.newProvider()
	g := s.newGateway(passThrough(p, object{"context_window": 1_000_000}))
	long := request{model: provider.Long, size: 210_000, script: "input=210000 output=100"}
	const cost = 210_000*2000 + 100*7500
	// This budget would be enough at the lower rates.
	g.fail(s.newAgent(cost-1), long, http.StatusBadRequest, "budget_exceeded")
	s.checkNothingSent()

	a := s.newAgent(dollar)
	equal(t, "cost above the threshold", s.cost(g.succeed(a, long)), cost)
	long.script = "input=200000 output=100"
	equal(t, "cost at the threshold", s.cost(g.succeed(a, long)), 200_000*1000+100*5000)
}

func overrunDisablesDeploymentOnAllReplicas(t *testing.T, s *scenario) {
	// The ledger disables a deployment by name, so this one must not share that of the other cases.
	p := s.newProvider()
	config := passThrough(p, object{"name": "overrun"})
	g, replica, a := s.newGateway(config), s.newGateway(config), s.newAgent(dollar)
	replica.succeed(a, request{})
	c := s.call(g.succeed(a, request{limit: 10, script: "ignore=limit output=5000 chunks=1"}))
	if c.settled == nil || c.settled.Cost <= c.reserved.MaxCost {
		t.Fatalf("got settlement %+v, want more than the reserved %d", c.settled, c.reserved.MaxCost)
	}
	g.kill()
	g.start()
	for _, g := range []*gateway{replica, g} {
		g.fail(a, request{}, http.StatusServiceUnavailable, "no_deployment")
	}
	equal(t, "requests at the provider", p.Bill().Requests, 2)
	replica.succeed(a, request{model: provider.Small})

	g.stop()
	g.configure(passThrough(p, object{"name": "overrun", "revision": 2}))
	g.start()
	g.succeed(a, request{})
}

func costVerifiesOffline(t *testing.T, s *scenario) {
	_, g := s.basic()
	lead := s.newAgent(dollar)
	worker := s.newAgent(0, "--parent", lead.name)
	r := request{size: 1000, script: "input=777 output=33"}
	reply := g.succeed(worker, r)
	settled := s.call(reply).settled
	salt, err := hex.DecodeString(reply.Header.Get("Creto-Salt"))
	must(t, err)
	equal(t, "prompt digest", settled.Prompt, sha256.Sum256(append(bytes.Clone(salt), r.encode()...)))
	equal(t, "response digest", settled.Response, sha256.Sum256(append(bytes.Clone(salt), reply.body...)))

	dir := t.TempDir()
	s.run(t, "ledger", "trust", "--out", dir+"/trust.txt")
	s.run(t, "inference", "proof", fmt.Sprint(reply.callID()), "--out", dir+"/call.creto-proof")
	checkNoSecrets(t, dir)
	// Without the tenant's environment, the command has no way to reach the cluster.
	verify := func() (string, error) {
		cmd := exec.CommandContext(t.Context(), s.bin, "verify", "call.creto-proof", "--trust", "trust.txt")
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	out, err := verify()
	if err != nil {
		t.Fatalf("verify: %v\n%s", err, out)
	}
	owner := s.run(t, "identity", "show", "owner", "-q")
	for _, want := range []string{"PASS", worker.id.String(), lead.id.String(), owner, provider.Large, "777", "33", "0.002826 USD"} {
		if !strings.Contains(out, want) {
			t.Errorf("the report lacks %q:\n%s", want, out)
		}
	}

	proof := readFiles(t, dir+"/call.creto-proof")
	forged := bytes.ReplaceAll(proof, []byte(provider.Large), []byte(provider.Small))
	if bytes.Equal(forged, proof) {
		t.Fatal("the proof does not name the model")
	}
	writeFile(t, dir+"/call.creto-proof", string(forged))
	if out, err := verify(); err == nil {
		t.Errorf("a proof with another model verifies:\n%s", out)
	}
}
