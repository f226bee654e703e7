package server

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newTeamWithStarter returns a one-node cluster whose agent is in a team with the engineering rules.
func newTeamWithStarter(b *testing.B, active uint32, supervision string) *evidenceTest {
	e := newEvidenceTestWith(b, (&oldRelease{active}).config())
	chain := kind.Chain{Name: "tools", Steps: []kind.Step{{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}}
	body := &kind.PublishBody{Hard: authz.DefaultHard, Chains: must(kind.EncodeChains([]kind.Chain{chain}))}
	for _, rule := range authz.PolicyTexts([]byte(must(policy.Starter("engineering")).Soft)) {
		body.Soft += strings.Replace(rule, "resource\n)", "resource\n)\n"+callerteam.EnforceCondition, 1) + "\n"
	}
	if n := strings.Count(body.Soft, callerteam.EnforceCondition); n != strings.Count(body.Soft, "@id(") {
		b.Fatalf("got %d rules for teams that enforce, want all:\n%s", n, body.Soft)
	}
	e.byAuthority(kind.Publish, body)
	team := nhi.ID{0: 7}
	e.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: supervision})
	token := e.newToken(registry.TokenCreateBody{Agent: e.bot.id, Link: e.link, Account: team, Actions: []string{"approval.*"}})
	e.agent = cretov1.NewApprovalServiceClient(e.dial(0, token, false))
	return e
}

// BenchmarkRoutineCall compares the process's CPU time for an allowed command at levels 8 and 7.
// Only level 8 looks for escapes.
func BenchmarkRoutineCall(b *testing.B) {
	const rounds, calls = 21, 200
	cpu := func(e *evidenceTest) float64 {
		var before, after syscall.Rusage
		e.check(syscall.Getrusage(syscall.RUSAGE_SELF, &before))
		for range calls {
			e.shell("git status --short && go test ./internal/... 2>&1 | tail -20")
		}
		e.check(syscall.Getrusage(syscall.RUSAGE_SELF, &after))
		return float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()) / calls
	}
	for _, supervision := range []string{callerteam.Enforce, callerteam.Record} {
		b.Run(supervision, func(b *testing.B) {
			counting, released := newTeamWithStarter(b, level.Escapes, supervision), newTeamWithStarter(b, level.V7, supervision)
			for b.Loop() {
				var ratios, times []float64
				for range rounds {
					took := cpu(counting)
					times = append(times, took)
					ratios = append(ratios, took/cpu(released))
				}
				slices.Sort(ratios)
				slices.Sort(times)
				b.ReportMetric(ratios[rounds/2], "cpu-ratio")
				b.ReportMetric(times[rounds/2]/1000, "µs/call")
			}
		})
	}
}
