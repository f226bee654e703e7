package server

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	runproof "github.com/creto-systems/creto/evidence/run"
	sandboxproof "github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

// runProofTest has two parallel runs of ada's agent in a strict tenant.
type runProofTest struct {
	*runNode
	tenant        *memberTenant
	first, second *playedRun
}

// Rewrite the file that the offline tests use with -update.
func TestRunEvidence(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	e := &runProofTest{runNode: newRunNode(s.calls), tenant: s}
	e.auditor, e.service, e.cy = e.withRole(roles.Auditor), e.Servers()[0].newApprovalService(), e.identity(registry.Human, `{"name":"cy"}`)
	e.byAuthority(approvalkind.Publish, &approvalkind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource); @id("no-web") forbid (principal, action == Action::"tool.WebFetch", resource);`,
		Soft: `@id("push") @oversight("push") forbid (principal, action == Action::"git.push", resource);`,
		Chains: must(approvalkind.EncodeChains([]approvalkind.Chain{{
			Name: "push", MinAssurance: approvalkind.AssuranceSession,
			Steps: []approvalkind.Step{{Eligible: []nhi.ID{e.cy.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		}})),
	})
	e.first, e.second = e.start(s.me), e.start(s.me)
	e.work(e.first)
	e.work(e.second)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"end", e.needsEnd}, {"readers", e.servesReaders}, {"console", e.showsPage}, {"changes", e.detectsChanges},
		{"credentials", e.masksCredentials}, {"crash", e.survivesCrashAndErasure},
	} {
		t.Run(step.name, func(t *testing.T) { e.t = t; step.run(t) })
		e.t = t
	}
}

func (e *runProofTest) work(r *playedRun) {
	r.do(kind.ActionCommand, runspec.Command{Sandbox: r.id, Argv: runspec.CloneCommand("https://git.test/app.git", "app")})
	r.do(kind.ActionCommand, runspec.Command{Sandbox: 1 << 40, Argv: []string{"claude", "-p", "Fix <b>it\npush none\x1b[2J"}})
	r.settle(r.reserve())
	r.do("tool.Bash", map[string]string{"command": "make test"})
	if _, err := r.ask(runAction("tool.WebFetch", map[string]string{"url": "https://x.test/\u202e"})); err == nil {
		e.t.Fatal("policy allowed WebFetch")
	}
	costly := r.gateway.reservation("main", "", time.Hour)
	costly.MaxCost = 1e12
	r.try(r.admin, r.gateway.key, r.modelEvent(meterkind.CallReserve, costly))
	for i, choice := range []approvalkind.Choice{approvalkind.Deny, approvalkind.Approve} {
		push := runAction(kind.ActionPush, runspec.Push{Sandbox: r.id, Host: "git.test", Repository: "/app.git", Updates: []runspec.Update{
			{Ref: "refs/heads/main", Old: strings.Repeat("a", 40), New: strings.Repeat(fmt.Sprint(i), 40)},
		}})
		id := must(r.ask(push)).GetDetail().GetApproval().GetRequestId()
		e.decide(e.cy, approvalkind.AssuranceSession, choice, id)
		if choice == approvalkind.Approve {
			claim := &cretov1.ClaimApprovalRequest{Tenant: e.Tenant[:], RequestId: id, Action: push, ExecutionId: rand.Text()}
			r.executed(id, must(r.actions.ClaimApproval(e.t.Context(), claim)).GetFencingToken())
		}
	}
	r.sample("")
}

func (r *playedRun) tryDownload(conn *grpc.ClientConn) ([]byte, error) {
	return runproof.Download(r.t.Context(), conn, r.Tenant, r.id, runproof.FetchOptions{NoWait: true})
}

func (e *runProofTest) needsEnd(t *testing.T) {
	r := e.first
	if _, err := r.tryDownload(e.auditor); !errors.Is(err, runproof.ErrRunning) {
		e.t.Errorf("got %v, want ErrRunning", err)
	}
	call, file := r.reserve(), make(chan []byte)
	page := e.tenant.console(t, e.tenant.ada)
	e.contains(page(200, fmt.Sprint("sandboxes/", r.id), nil), "0.01 USD for 1 open call")
	page(409, fmt.Sprint("sandboxes/", r.id, "?evidence"), nil)

	go func() {
		file <- must(runproof.Download(e.t.Context(), e.auditor, e.Tenant, r.id, runproof.FetchOptions{}))
	}()
	r.sample("")
	r.commit(kind.Sample, &kind.SampleBody{Claim: r.id, Sequence: r.samples + 1, End: kind.EndKilled, Message: "the last command exited with code 3"})
	e.second.sample(kind.EndIdle)
	r.settle(call)
	e.contains(e.text(<-file), "0.006 USD for settled")
}

func (e *runProofTest) servesReaders(*testing.T) {
	r := e.first
	full := must(r.tryDownload(e.auditor))
	text := e.text(full)
	e.t.Log(text)
	rest := text
	for _, want := range []string{
		`claude -p "Fix <b>it\npush none\x1b[2J"`, "allowed by policy; started", "on request; the last command exited with code 3", "1 tool.Bash",
		"delete refs/heads/main", `denied by "cy"; not started`, "move refs/heads/main from aaaa", `approved by "cy"; executed`,
		`"ada_l-agent"`, `"ada_l"`, "tool.WebFetch", "by rule no-web", "inference.reserve large", "2 denied egress.resolve other.test",
		"2 large", "0.006 USD", "1 clone", "sha256:01", "1000 downloaded, 200 of output", "2 of the 2 requests that needed approval, 2 with votes",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			e.t.Fatalf("%q is missing or out of order", want)
		}
	}
	if strings.ContainsAny(text, "\x1b\u202e") {
		e.t.Error("the text has the agent's control characters")
	}
	e.contains(e.text(must(r.tryDownload(e.dial(0, r.creator, false)))),
		"move refs/heads/main", "approved; executed", "denied; not started", "0.006 USD", "history of 0 of the 2", `"ada_l-agent"`, `"ada_l"`)
	if _, err := r.tryDownload(e.dial(0, e.tenant.other.token, false)); status.Code(err) != codes.PermissionDenied {
		e.t.Errorf("another agent: got %v, want permission denied", err)
	}
	if *update {
		const dir = "../evidence/testdata/"
		trust := must(cretov1.NewLedgerServiceClient(e.admin).GetTrust(e.t.Context(), &cretov1.GetTrustRequest{})).GetTrust()
		e.check(os.WriteFile(dir+"valid.creto-run", full, 0o644))
		e.check(os.WriteFile(dir+"run-trust.txt", []byte(trust), 0o644))
	}
}

func (e *runProofTest) showsPage(t *testing.T) {
	s, path := e.tenant, fmt.Sprint("sandboxes/", e.first.id)
	owner := s.console(t, s.ada)
	e.contains(owner(200, path, nil), "Fix &lt;b&gt;it", "move refs/heads/main", "no-web", "other.test", "make test", "0.006 USD", "Download evidence")
	e.contains(owner(200, "timeline?agent="+s.me.id.String(), nil), path)
	e.contains(e.text([]byte(owner(200, path+"?evidence", nil))), `approved by "cy"`)
	e.contains(owner(200, path, nil), "Ended: <bdi>on request; the last command exited with code 3", ">started<")
	e.contains(owner(200, "timeline", nil), path)
	first := must(e.verified(must(e.first.tryDownload(e.auditor)))).Run
	e.contains(owner(200, fmt.Sprint("approvals/", first.Commands[0].ID), nil), path)
	e.contains(owner(200, fmt.Sprint("approvals/", first.Pushes[1].ID), nil), path, "can be a force-push")
	// This request's arguments name another sandbox, but its token decides.
	e.contains(owner(200, fmt.Sprint("approvals/", first.Commands[1].ID), nil), path)
	if strings.Contains(s.console(t, s.bob)(200, "timeline", nil), "/sandboxes/") {
		t.Error("another member's timeline links to a run")
	}
	for _, other := range []*person{s.bob, s.newManager("manager", s.team)} {
		s.console(t, other)(403, path, nil)
		s.console(t, other)(403, path+"?evidence", nil)
	}
}

// runFile is a file that a test changes.
type runFile struct{ *runproof.Evidence }

func (f runFile) leaf(e runproof.Entry) *verify.Leaf {
	_, leaf, err := container.DecodeProof(must(f.Open(e.Proof)))
	return must(leaf, err)
}

// last returns the position of the last accepted entry of a kind.
func (f runFile) last(kindName string) int {
	for i, e := range slices.Backward(f.Entries) {
		if leaf := f.leaf(e); leaf.Kind == kindName && leaf.Outcome.Code.Accepted() {
			return i
		}
	}
	panic("no entry of kind " + kindName)
}

func (f runFile) remove(kinds ...string) {
	for _, name := range kinds {
		i := f.last(name)
		f.Entries = slices.Delete(f.Entries, i, i+1)
	}
}

func (f runFile) nest(file []byte) runproof.Nested {
	start := binary.BigEndian.AppendUint32(nil, uint32(len(f.Pool)))
	f.Pool = append(f.Pool, file...)
	return binary.BigEndian.AppendUint32(start, uint32(len(f.Pool)))
}

func (f runFile) copyFrom(other runFile, kindName string) {
	e := other.Entries[other.last(kindName)]
	e.Proof, e.Approval = f.nest(must(other.Open(e.Proof))), nil
	f.Entries = append(f.Entries, e)
	slices.SortFunc(f.Entries, func(a, b runproof.Entry) int { return cmp.Compare(f.leaf(a).Index, f.leaf(b).Index) })
}

func (e *runProofTest) detectsChanges(*testing.T) {
	original, other := must(e.first.tryDownload(e.auditor)), runFile{must(runproof.Decode(must(e.second.tryDownload(e.auditor))))}
	changed := func(change func(runFile)) []byte {
		f := runFile{must(runproof.Decode(original))}
		change(f)
		return must(f.Encode())
	}
	fails := func(want string, change func(runFile)) {
		e.t.Helper()
		res, err := e.verified(changed(change))
		if err == nil || !strings.Contains(err.Error(), want) || res.Run != nil {
			e.t.Errorf("got %v, want a failure with %q", err, want)
		}
	}
	// Each counted leaf, with those that depend on it.
	for _, kinds := range [][]string{
		{meterkind.CallReserve, meterkind.CallSettle},
		{approvalkind.Request, approvalkind.Claim, approvalkind.Report},
		{approvalkind.Claim, approvalkind.Report},
	} {
		fails("the ledger counted", func(f runFile) { f.remove(kinds...) })
		fails("is repeated", func(f runFile) { f.copyFrom(f, kinds[0]) })
		fails("does not belong", func(f runFile) { f.copyFrom(other, kinds[0]) })
		fails("does not belong", func(f runFile) { f.remove(kinds...); f.copyFrom(other, kinds[0]) })
	}
	for _, name := range []string{meterkind.CallSettle, approvalkind.Report, approvalkind.Denied} {
		fails("does not belong", func(f runFile) { f.remove(name); f.copyFrom(other, name) })
	}
	fails("closes run", func(f runFile) { f.Sandbox = f.nest(must(other.Open(other.Sandbox))) })
	fails("is not the closing leaf", func(f runFile) { f.End = f.Entries[0] })
	fails("does not match its digest", func(f runFile) { f.End.Body = other.End.Body })
	fails("do not match their digest", func(f runFile) { f.Entries[0].Arguments.Data = []byte("{}") })
	fails("lacks the price book", func(f runFile) { f.Books = nil })
	fails("is about index", func(f runFile) {
		f.Entries[f.last(approvalkind.Request)].Approval = f.nest(must(other.Open(other.Entries[other.last(approvalkind.Request)].Approval)))
	})
	fails("has ended", func(f runFile) {
		box := must(sandboxproof.Decode(must(f.Open(f.Sandbox))))
		box.Samples = box.Samples[:1]
		f.Sandbox = f.nest(must(box.Encode()))
	})
	e.contains(e.text(changed(func(f runFile) { f.remove(meterkind.CallSettle, approvalkind.Report) })),
		"0.003 USD for settled", "plus 0.01 USD held", `approved by "cy"; no report, so it may have happened`)
}

func (e *runProofTest) survivesCrashAndErasure(*testing.T) {
	r := e.start(e.tenant.me)
	command := r.do(kind.ActionCommand, runspec.Command{Argv: []string{"private"}})
	must(r.ask(runAction("tool.Bash", map[string]string{"command": "sleep 9"})))
	r.submit(r.admin, r.gateway.key, r.modelEvent(meterkind.CallSettle, meterkind.CallSettleBody{
		Call: r.reserve(), Unresolved: true, Reason: "the stream broke", HoldCost: 4e6, HoldBounds: map[string]uint64{meterkind.TokensInput: 500},
	}))
	e.Clock.Advance(11 * time.Minute)
	file := must(runproof.Download(e.t.Context(), e.dial(0, r.creator, false), e.Tenant, r.id, runproof.FetchOptions{}))
	e.contains(e.text(file), "ended with a gap", "command private", "1 unknown", "plus 0.004 USD held", "transfers not recorded", `"ada_l-agent"`)

	e.Clock.Advance(11 * time.Minute)
	r.gateway.resolveAll(modelcall.Filter{}, true, 1)
	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: command})
	e.contains(e.text(must(r.tryDownload(e.auditor))), "command (arguments erased or left out)", "0.004 USD for settled", "resolved calls (1)")

	push := must(e.verified(must(e.first.tryDownload(e.auditor)))).Run.Pushes[1]
	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: push.ID})
	e.contains(e.text(must(e.first.tryDownload(e.auditor))), "push (arguments erased or left out)", `approved by "cy"; executed`)
}

func TestRunEvidenceSize(t *testing.T) {
	lane.Volume(t)
	checkRunSize(t, 1)
}

func TestRunEvidenceTenfold(t *testing.T) {
	lane.Long(t)
	checkRunSize(t, 10)
}

// checkRunSize plays a run on three nodes. For each hour, it has 200 model calls, 300 tool calls with
// 2 KB of arguments, and 400 samples. The cluster is busy during the download, so that the proofs have
// many checkpoints.
func checkRunSize(t *testing.T, hours int) {
	s := newStrictTenant(t, DevConfig{Nodes: 3})
	s.me, s.other = s.newAgent(t, 7), s.newAgent(t, 100)
	r := newRunNode(s.newCallSigner()).start(s.me)
	for i := range 400 * hours {
		r.sample("")
		if i%400 == 0 {
			r.offer()
		}
		if i%2 == 0 {
			r.settle(r.reserve())
		}
		if i%4 != 0 {
			r.do("tool.Write", map[string]string{"content": strings.Repeat("x", 2000)})
		}
	}
	r.sample(kind.EndIdle)

	conn, done, started := s.dial(0, r.creator, false), make(chan []byte, 1), time.Now()
	go func() { done <- must(r.tryDownload(conn)) }()
	for len(done) == 0 {
		must(container.Fetcher{Conn: s.reader, Tenant: s.Tenant}.Proof(t.Context(), r.gateway.reserve(s.other)))
	}
	file, downloaded := <-done, time.Now()
	got := must(r.verified(file)).Run
	t.Logf("%d bytes, downloaded in %v, verified in %v", len(file), downloaded.Sub(started), time.Since(downloaded))
	if len(file) >= 15e6*hours || len(got.ModelCalls) != 200*hours || len(got.ToolCalls) != 300*hours {
		t.Errorf("got %d bytes with %d model calls and %d tool calls", len(file), len(got.ModelCalls), len(got.ToolCalls))
	}
}
