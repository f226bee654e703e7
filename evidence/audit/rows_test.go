package audit

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestAllowedActionsAreNotApprovals(t *testing.T) {
	f := newFixture(t)
	digest := nhi.Digest{0xab}
	call := func() uint64 {
		return f.add("approval.request", body{1: body{1: "tool.Bash", 2: "repo", 3: []byte("{}"), actionArguments: digest}, 10: digest})
	}
	f.add("approval.report", body{1: call(), 3: 1})
	f.add("system.approval.unknown", body{1: call()}, system)
	approved := call()
	f.add("system.approval.granted", body{1: approved, 12: []int{1}}, system)
	claim, report := f.add("approval.claim", body{1: approved}), f.add("approval.report", body{1: approved, 3: 2})
	call()
	f.ledger.Time += int64(reportDeadline)
	call() // no entry shows yet whether this one waits for approvers

	dir, _ := f.build(population("approvals"))
	for name, want := range map[string][]string{
		"request_result": {"not_needed", "not_needed", "approved", "pending", "unknown"},
		"execution":      {"executed", "not_reported", "failed", "", "unknown"},
	} {
		if got := column(dir, "population.csv", name); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if got, want := column(dir, "population.csv", "details")[0], fmt.Sprintf("action: tool.Bash repo | digest of erasable arguments: %x", digest[:]); got != want {
		t.Errorf("got the details %q, want %q", got, want)
	}
	dir, _ = f.build(packOfAll())
	if got, want := column(dir, "entries/executions.csv", "index"), []string{fmt.Sprint(claim), fmt.Sprint(report)}; !slices.Equal(got, want) {
		t.Errorf("executions of approved actions: got the entries %q, want %q", got, want)
	}
}

func TestRequestResults(t *testing.T) {
	f := newFixture(t)
	ada, bob := f.approver.String(), f.owner.String()
	decide := func(person nhi.ID, choice int, requests ...uint64) uint64 {
		var ballots []body
		for _, r := range requests {
			ballots = append(ballots, body{1: r})
		}
		return f.add("approval.decide", body{1: ballots, 2: choice, bodyActor: body{1: person, 2: 5}}, by(nhi.ID{9}))
	}
	record := func(name string, r uint64) { f.add("system.approval."+name, body{1: r}, system) }
	approve := func(r uint64) {
		f.add("system.approval.granted", body{1: r, 12: []uint64{decide(f.approver, 1, r)}}, system)
	}
	claim := func(r uint64) { approve(r); f.add("approval.claim", body{1: r}) }
	var want []string
	for _, c := range []struct {
		want string
		then func(r uint64)
	}{
		{"unknown,unknown,unknown,unknown", func(r uint64) { approve(r); f.tenant.Leaves[len(f.tenant.Leaves)-1].Payload = nil }},
		{"pending,,no,", func(r uint64) { decide(f.approver, 1, r) }},
		{"approved," + ada + ",no,not_claimed", approve},
		{"approved," + ada + ",no,claimed", claim},
		{"approved," + ada + ",no,failed", func(r uint64) { claim(r); f.add("approval.report", body{1: r, 3: 2}) }},
		{"approved," + ada + ",no,not_reported", func(r uint64) { claim(r); record("unknown", r) }},
		{"approved," + ada + ",no,lapsed", func(r uint64) { approve(r); record("lapsed", r) }},
		{"approved,standing-grant:1,no,not_claimed", func(r uint64) { f.add("system.approval.granted", body{1: r, 12: []int{1}}, system) }},
		{"denied," + bob + ",no,", func(r uint64) { decide(f.approver, 1, r); decide(f.owner, 2, r); record("denied", r) }},
		{"expired,,no,", func(r uint64) { decide(f.approver, 1, r); record("expired", r) }},
		{"canceled," + bob + ",no,", func(r uint64) { approve(r); f.add("approval.cancel", body{1: r}, by(f.owner)) }},
		{"pending,,no,", func(r uint64) { f.add("approval.cancel", body{1: r}, refused(verify.OutcomeUnauthorized)) }},
		{"withdrawn," + ada + ",no,", func(r uint64) { approve(r); decide(f.approver, 7, r) }},
		{"unknown," + ada + ",no,", func(r uint64) { approve(r); decide(f.approver, 7, r, 1) }},
	} {
		c.then(f.request("invoice"))
		want = append(want, c.want)
	}
	f.breakGlass()
	f.add("approval.request", body{}, func(l *verify.Leaf) { l.Outcome.Detail = sha256.Sum256(canon.MustMarshal(kind.Opened{})) })
	want = append(want, "approved,"+ada+",yes (not reviewed),not_claimed", "not_needed,,no,")

	results := func(dir, file string) []string {
		rows := column(dir, file, requestColumns[0])
		for _, name := range requestColumns[1:] {
			for i, cell := range column(dir, file, name) {
				rows[i] += "," + cell
			}
		}
		return rows
	}
	dir, _ := f.build(population("approvals"))
	equal(t, "population", results(dir, "population.csv"), want...)
	pack, _ := f.build(packOfAll())
	equal(t, "pack", results(pack, "entries/approvals.csv"), want...)
	sample := filepath.Join(t.TempDir(), "sample")
	must((&Builder{Trust: f.trust()}).Sample(t.Context(), dir, 100, "seed", sample))
	equal(t, "sample", slices.Sorted(slices.Values(results(sample, "sample.csv"))), slices.Sorted(slices.Values(want))...)

	// A decision after the period does not count.
	request := f.request("late")
	m := population("approvals")
	m.From, m.To = f.now(), f.now().Add(1)
	approve(request)
	dir, _ = f.build(m)
	equal(t, "end of the period", results(dir, "population.csv"), "pending,,no,")
}

func TestRequestsBeyondTheLimitsAreUnknown(t *testing.T) {
	table := &requests{byIndex: map[uint64]*request{}, votes: maxVotes}
	request := func(i uint64) *entry {
		return &entry{Leaf: &verify.Leaf{Kind: "approval.request", Index: i}, people: newPeople()}
	}
	for i := range uint64(maxRequests + 1) {
		table.add(request(i))
	}
	table.vote(table.get(0), request(0), choiceDeny, false)
	var got []string
	for _, i := range []uint64{0, maxRequests - 1, maxRequests} {
		got = append(got, table.row(request(i)).Request.Result)
	}
	equal(t, "results", got, unknown, resultPending, unknown)
}

func TestSelfApprovalsAreOnlyVotes(t *testing.T) {
	f := newFixture(t)
	for _, kind := range []string{"approval.vote", "approval.review", "approval.decide", "book.activate"} {
		f.add(kind, body{}, refused(verify.OutcomeSelfApproval))
	}
	dir, _ := f.build(packOfAll())
	equal(t, "votes", column(dir, "entries/self-approvals.csv", "kind"), "approval.vote", "approval.decide")
	equal(t, "others", column(dir, "entries/self-reviews.csv", "kind"), "approval.review", "book.activate")
}

func TestDetails(t *testing.T) {
	ada := nhi.ID{1}
	p := newPeople()
	p.names = map[nhi.ID]string{ada: "ada"}
	chains := canon.MustMarshal([]kind.Chain{{Name: "finance", BreakGlass: []nhi.ID{ada},
		Steps: []kind.Step{{Eligible: []nhi.ID{ada}, Approve: 2, Deny: 1, Timeout: 3600e9}}}})
	link := canon.MustMarshal(body{linkSubject: ada, 13: 86_400_000, 18: false,
		14: []body{{1: []string{"pay"}, 2: "invoice:*", 3: map[string]int{"usd": 5}}}, 15: []body{{1: "usd", 3: 9, 4: 2}}})
	for _, c := range []struct {
		kind string
		body any
		code verify.OutcomeCode
		want string
	}{
		{"admin.read_token.add", ledger.ReadTokenBody{Expires: 86_400e9, Roles: []roles.Role{roles.Auditor}}, 0, "roles: auditor | expires: 1970-01-02T00:00:00Z | token digest: " + strings.Repeat("0", 64)},
		{"admin.role.set", ledger.RoleSetBody{ID: ada, Roles: []roles.Role{roles.Billing, roles.Auditor}}, 0, "identity: ID | roles: billing, auditor"},
		{"admin.read_token.add", body{}, 0, "roles: unrestricted read access | expires: never"},
		{"delegation.register", body{1: link}, 0,
			"to: ID | expires: 1970-01-02T00:00:00Z | may delegate: false | budgets: usd 9 per day | scopes: (pay on invoice:* at most usd=5)"},
		{"policy.publish", body{1: "permit", 3: chains}, 0,
			"chains: finance (approvers ID approvals 2 denials 1 timeout 1h0m0s) break-glass (ID) | hard: permit"},
		{"usage", body{1: map[string]int{"tokens": 900, "calls": 1}}, verify.OutcomeQuotaExhausted, "requested: calls=1 tokens=900"},
	} {
		leaf := &verify.Leaf{Kind: c.kind, Outcome: verify.Outcome{Code: c.code}}
		r := (&entry{Leaf: leaf, payload: canon.MustMarshal(body{eventBody: c.body}), people: p}).row()
		var names string
		if strings.Contains(c.want, "ID") {
			names = fmt.Sprintf("%s: ada", ada)
		}
		equal(t, c.kind, []string{r.Details, r.OtherNames}, strings.ReplaceAll(c.want, "ID", ada.String()), names)
	}
	for _, kind := range slices.Concat(findList("access-changes").kinds, findList("config-changes").kinds) {
		if !strings.HasSuffix(kind, "*") && detailFields[kind] == nil {
			t.Errorf("%s has no details", kind)
		}
	}
}

func TestImpossibleKindsAreRefused(t *testing.T) {
	f := newFixture(t)
	f.add("newer.kind", body{})
	b := &Builder{Trust: f.trust(), Export: f.export(), Kinds: []string{"usage", "approval.request"}}
	for _, c := range []struct{ population, kind, want string }{
		{"all", "nosuch", "unknown event kind"},
		{"approvals", "approval.requests*", "cannot contain"},
		{"access-changes", "token.nosuch*", "unknown event kind"},
		{"approvals", "usage", "cannot contain"},
		{"usage", "approval.*", "cannot contain"},
		{"refusals", "system.*", "cannot contain"},
		{"approvals", "approval.*", "<nil>"},
		{"all", "usage", "<nil>"},
		{"all", "newer.kind", "<nil>"},
	} {
		_, err := b.Build(t.Context(), population(c.population, c.kind), filepath.Join(t.TempDir(), "out"))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s --kind %s: got %v, want %s", c.population, c.kind, err, c.want)
		}
	}
}

func TestSignerCannotMakeAnotherPersonAccountable(t *testing.T) {
	f := newFixture(t)
	signer := nhi.ID{9}
	f.add("oversight.stop", body{bodyActor: body{1: f.approver}}, by(signer))
	dir, _ := f.build(population("all", "oversight.stop"))
	if got, want := column(dir, "population.csv", "accountable"), []string{signer.String()}; !slices.Equal(got, want) {
		t.Errorf("got the accountable identities %q, want %q", got, want)
	}
}

func TestConfirmedChangesNameThePerson(t *testing.T) {
	f := newFixture(t)
	act := f.add("approver.confirm", body{1: []nhi.Digest{{1}}, bodyActor: body{1: f.approver, 2: 5}}, by(nhi.ID{9}))
	f.add("oversight.stop", body{2: true}, by(f.approver), func(l *verify.Leaf) {
		l.Assurance, l.Token = verify.AssuranceGateway, nhi.ConfirmationToken(act)
	})
	dir, _ := f.build(population("all", "approver.confirm", "oversight.stop"))
	if got, want := column(dir, "population.csv", "accountable"), []string{f.approver.String(), f.approver.String()}; !slices.Equal(got, want) {
		t.Errorf("got the accountable identities %q, want %q", got, want)
	}
	if got, want := column(dir, "population.csv", "details")[1], fmt.Sprintf("confirmed with a passkey in entry: %d | cleared: true", act); got != want {
		t.Errorf("got the details %q, want %q", got, want)
	}
}
