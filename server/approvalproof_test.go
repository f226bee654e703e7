package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

type namedIdentity struct {
	id      nhi.ID
	key     *nhi.PrivateKey
	passkey *webauthntest.Passkey
	dir     string // of a node
}

// evidenceTest has an agent whose operation selects the chain of the same name.
type evidenceTest struct {
	*cluster
	admin, auditor         *grpc.ClientConn
	agent                  cretov1.ApprovalServiceClient
	service                *approvalapi.Service
	keys                   *verify.Trust
	link                   nhi.LinkID
	ada, bob, cy, dee, bot *namedIdentity // ada owns bot; cy is in the group finance
}

func newEvidenceTest(t *testing.T) *evidenceTest {
	return newEvidenceTestWith(t, DevConfig{Nodes: 1})
}

func newEvidenceTestWith(t testing.TB, cfg DevConfig) *evidenceTest {
	e := &evidenceTest{cluster: startDev(t, cfg)}
	e.admin, e.service = e.dial(0, e.ReadToken, false), e.Servers()[0].newApprovalService()
	e.keys, e.auditor = e.trust(e.admin), e.withRole(roles.Auditor)
	e.ada, e.bob = e.identity(registry.Human, `{"name":"ada"}`), e.identity(registry.Human, `{"name":"bob"}`)
	e.cy, e.dee = e.identity(registry.Human, `{"name":"cy","email":"cy@example.test"}`), e.identity(registry.Human, `{"name":"dee"}`)
	e.bot = e.identity(registry.Agent, `{"name":"bot"}`)
	e.link = e.delegate(e.admin, e.ada.id, e.ada.key, e.bot.id, e.bot.key)
	token := e.newToken(registry.TokenCreateBody{Agent: e.bot.id, Link: e.link, Account: e.Tenant, Actions: []string{"approval.*"}})
	e.agent = cretov1.NewApprovalServiceClient(e.dial(0, token, false))
	contact, digest := approvalapi.NewAddendum([]byte(`{"email":"cy@example.test"}`))
	e.signed(e.authority(), &kind.ApproverBody{Human: e.cy.id, Groups: []string{"finance"}, Contact: digest}, contact)

	step := func(approve uint32, groups []string, eligible ...nhi.ID) kind.Step {
		return kind.Step{Eligible: eligible, Groups: groups, Approve: approve, Deny: 1, Timeout: int64(time.Minute)}
	}
	chains := []kind.Chain{
		{Name: "one", Steps: []kind.Step{step(1, nil, e.ada.id, e.bob.id)}, MinAssurance: kind.AssuranceSlack, MaxStanding: int64(time.Hour)},
		{Name: "two", Steps: []kind.Step{step(2, []string{"finance"}, e.bob.id)}, BreakGlass: []nhi.ID{e.dee.id}},
		{Name: "slow", Steps: []kind.Step{step(1, nil, e.bob.id), step(1, []string{"sso"})}, MinAssurance: kind.AssuranceSession},
	}
	policy := &kind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`}
	for _, c := range chains {
		policy.Soft += fmt.Sprintf(`@id("rule-%s") @oversight(%[1]q) forbid (principal, action == Action::%[1]q, resource);`, c.Name)
	}
	policy.Chains = must(kind.EncodeChains(chains))
	e.byAuthority(kind.Publish, policy)
	return e
}

func (e *evidenceTest) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *evidenceTest) authority() *namedIdentity {
	return &namedIdentity{id: e.Authority, key: e.AuthorityKey}
}

func (e *evidenceTest) withRole(role roles.Role) *grpc.ClientConn {
	token, err := registry.NewToken(rand.Reader, e.Tenant)
	e.check(err)
	e.byAuthority(ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: digestOf(token), Roles: []roles.Role{role}})
	return e.dial(0, token, false)
}

type level3Body struct{ kind.Body }

func (b level3Body) Encode() ([]byte, error) { return kind.EncodeBody(b.Body) }

func (e *evidenceTest) signed(by *namedIdentity, body kind.Body, addenda ...nhi.Addendum) uint64 {
	e.t.Helper()
	return e.send(by, body.Kind(), level3Body{body}, addenda...).GetIndex()
}

func (e *evidenceTest) send(by *namedIdentity, kindName string, body interface{ Encode() ([]byte, error) }, addenda ...nhi.Addendum) *cretov1.Result {
	e.t.Helper()
	event, sent := e.event(e.Tenant, by.id, kindName, body), new(cretov1.Addenda)
	if by == e.bot {
		event.Link, event.Account = e.link, e.Tenant
	}
	for _, a := range addenda {
		event.Addenda, sent.Items = append(event.Addenda, nhi.AddendumDigest(a)), append(sent.Items, &cretov1.Addendum{Salt: a.Salt[:], Data: a.Data})
	}
	envelope := e.sign(by.key, event)
	envelope.Addenda = []*cretov1.Addenda{sent}
	r, err := cretov1.NewEventServiceClient(e.admin).Submit(e.t.Context(), &cretov1.SubmitRequest{Tenant: e.Tenant[:], Envelopes: []*cretov1.Envelope{envelope}})
	if err != nil || r.GetResults()[0].GetOutcome() != "accepted" {
		e.t.Fatalf("%s: got %v, %v, want it accepted", kindName, r, err)
	}
	return r.GetResults()[0]
}

func (e *evidenceTest) identity(typ registry.Type, personal string) *namedIdentity {
	body, key := e.registration(e.Tenant, typ)
	name, _ := approvalapi.NewAddendum([]byte(personal))
	e.send(e.authority(), registry.KindRegister, body, name)
	return &namedIdentity{id: body.ID, key: key}
}

// tryAct has the node sign for a person.
func (e *evidenceTest) tryAct(by *namedIdentity, assurance kind.Assurance, act kind.Act, addenda ...nhi.Addendum) (uint64, error) {
	*act.Actor() = kind.Actor{Human: by.id, Assurance: assurance}
	if assurance == kind.AssurancePasskey {
		challenge, err := e.service.PreparePasskey(e.t.Context(), e.Tenant, by.id, act)
		e.check(err)
		act.Actor().Assertion = by.passkey.Sign(challenge)
	}
	r, err := e.service.Relay(e.t.Context(), e.Tenant, act, addenda...)
	return r.Index, err
}

func (e *evidenceTest) act(by *namedIdentity, assurance kind.Assurance, act kind.Act, addenda ...nhi.Addendum) uint64 {
	e.t.Helper()
	index, err := e.tryAct(by, assurance, act, addenda...)
	e.check(err)
	return index
}

// enroll gives a person a passkey, with an invitation or with their previous passkey.
func (e *evidenceTest) enroll(who *namedIdentity) (index uint64) {
	next := webauthntest.New(rand.Text(), "https://console.example.test")
	body := &kind.EnrollBody{Human: who.id, Passkey: next.Credential}
	if who.passkey != nil {
		index = e.act(who, kind.AssurancePasskey, body)
	} else {
		body.Invitation = []byte(rand.Text())
		e.signed(e.authority(), &kind.InviteBody{Human: who.id, Secret: sha256.Sum256(body.Invitation), Duration: int64(time.Hour)})
		r, err := e.service.Relay(e.t.Context(), e.Tenant, body)
		e.check(err)
		index = r.Index
	}
	who.passkey = next
	return index
}

func evidenceAction(operation string) *cretov1.ApprovalAction {
	return &cretov1.ApprovalAction{Operation: operation, Resource: "invoice:7", Parameters: `{"amount":500}`}
}

func (e *evidenceTest) open(operation string) uint64 {
	e.t.Helper()
	r, err := e.agent.RequestApproval(e.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: e.Tenant[:], Action: evidenceAction(operation), IdempotencyKey: rand.Text(),
		Reason: "it is due\nvote approve", Memory: []string{"doc:1"}, Checkpoint: []byte("secret state"),
	})
	e.check(err)
	return r.GetDetail().GetApproval().GetRequestId()
}

func (e *evidenceTest) detail(id uint64) *cretov1.ApprovalDetail {
	r, err := cretov1.NewApprovalServiceClient(e.admin).DescribeApproval(e.t.Context(), &cretov1.DescribeApprovalRequest{Tenant: e.Tenant[:], RequestId: id})
	e.check(err)
	return r.GetDetail()
}

func (e *evidenceTest) decision(choice kind.Choice, ids ...uint64) (*kind.DecideBody, nhi.Addendum) {
	reason, digest := approvalapi.NewAddendum([]byte("my reason"))
	body := &kind.DecideBody{Choice: choice, Reason: digest}
	for _, id := range ids {
		d := e.detail(id)
		ballot := kind.Ballot{Request: id, ActionDigest: nhi.Digest(d.GetApproval().GetActionDigest()), RequestDigest: nhi.Digest(d.GetApproval().GetRequestDigest())}
		copy(ballot.Revision[:], d.GetRevision())
		body.Ballots = append(body.Ballots, ballot)
	}
	return body, reason
}

func (e *evidenceTest) decide(by *namedIdentity, assurance kind.Assurance, choice kind.Choice, ids ...uint64) uint64 {
	e.t.Helper()
	body, reason := e.decision(choice, ids...)
	if choice == kind.Edit {
		var suggestion nhi.Addendum
		suggestion, body.Arguments = approvalapi.NewAddendum([]byte(`{"amount":50}`))
		return e.act(by, assurance, body, reason, suggestion)
	}
	return e.act(by, assurance, body, reason)
}

func (e *evidenceTest) claim(id uint64) (token string) {
	e.t.Helper()
	r, err := e.agent.ClaimApproval(e.t.Context(), &cretov1.ClaimApprovalRequest{Tenant: e.Tenant[:], RequestId: id, Action: e.detail(id).GetAction(), ExecutionId: rand.Text()})
	e.check(err)
	return r.GetFencingToken()
}

func (e *evidenceTest) report(id uint64, token, result string) {
	e.t.Helper()
	_, err := e.agent.ReportApproval(e.t.Context(), &cretov1.ReportApprovalRequest{Tenant: e.Tenant[:], RequestId: id, FencingToken: token, Result: result})
	e.check(err)
}

func (e *evidenceTest) advance(d time.Duration, id uint64, done func(*cretov1.Approval) bool) {
	e.Clock.Advance(d)
	eventually(e.t, "the deadline", func() bool { return done(e.detail(id).GetApproval()) })
}

func (e *evidenceTest) fetch(id uint64) []byte {
	e.t.Helper()
	file, err := approval.Fetch(e.t.Context(), e.auditor, e.Tenant, id, approval.FetchOptions{})
	e.check(err)
	return file
}

// text verifies files as creto verify does, and returns what it prints.
func (e *evidenceTest) text(files ...[]byte) (text string) {
	e.t.Helper()
	report := evidence.NewReport("test", &evidence.Trust{Trust: e.keys}, verify.Options{})
	for _, file := range files {
		res, err := evidence.VerifyStream(e.t.Context(), bytes.NewReader(file), e.keys, evidence.Options{})
		e.check(err)
		report.Add("file", res)
	}
	_, err := json.Marshal(report)
	e.check(err)
	_, err = report.HTML()
	e.check(err)
	for _, f := range report.Files {
		text += f.Text()
	}
	return text
}

func (e *evidenceTest) contains(text string, want ...string) {
	e.t.Helper()
	flat := strings.Join(strings.Fields(text), " ")
	for _, w := range want {
		if !strings.Contains(flat, w) {
			e.t.Errorf("got no %q in:\n%s", w, text)
		}
	}
}

// expect checks a request's evidence against the cluster's own view and against expected output.
func (e *evidenceTest) expect(id uint64, outcome string, want ...string) {
	e.t.Helper()
	if got := e.detail(id).GetOutcome(); got != outcome {
		e.t.Errorf("got outcome %s in the cluster, want %s", got, outcome)
	}
	e.contains(e.text(e.fetch(id)), append(want, "outcome "+outcome)...)
}

// executed returns a request with a thread, two passkey votes, a group, a substitute and a report.
func (e *evidenceTest) executed() uint64 {
	e.enroll(e.bob)
	e.enroll(e.cy)
	e.enroll(e.dee)
	e.enroll(e.dee)
	e.act(e.cy, kind.AssurancePasskey, &kind.AwayBody{Human: e.cy.id, Substitute: e.dee.id, Until: time.Now().Add(time.Hour).UnixNano()})
	id := e.open("two")
	e.act(e.cy, kind.AssurancePasskey, &kind.AwayBody{Human: e.cy.id})
	question, digest := approvalapi.NewAddendum([]byte("which invoice?"))
	e.act(e.bob, kind.AssuranceSession, &kind.CommentBody{Request: id, Text: digest}, question)
	_, err := e.agent.CommentOnApproval(e.t.Context(), &cretov1.CommentOnApprovalRequest{Tenant: e.Tenant[:], RequestId: id, Text: "number 7"})
	e.check(err)
	e.decide(e.bob, kind.AssurancePasskey, kind.Approve, id)
	e.decide(e.dee, kind.AssurancePasskey, kind.Approve, id)
	e.report(id, e.claim(id), "executed")
	return id
}

// level2Conn describes requests like those that opened below feature level 3.
type level2Conn struct{ *grpc.ClientConn }

func (c level2Conn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	err := c.ClientConn.Invoke(ctx, method, req, resp, opts...)
	if r, ok := resp.(*cretov1.DescribeApprovalResponse); ok && err == nil {
		r.Detail.PolicyIndex = 0
	}
	return err
}

func TestApprovalEvidence(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	ctx := t.Context()
	executed := e.executed()
	e.expect(executed, "executed", `action two on invoice:7 parameters {"amount":500}`, `requester "ada" (human`, `> "bot" (agent`,
		`reason (unverified) "it is due\nvote approve"`, `rule "rule-two"`, `"which invoice?"`, `(unverified) "number 7"`,
		`vote approve by "bob"`, "passkey, verified", "with the invitation in leaf", "with the passkey of leaf", "step 1: named by the policy",
		"substitute (leaf", `(name withheld), who is in group "finance"`, "comments up to number 1", `the agent reported "executed"`,
		"with a token; only a node vouches", "who acted with the assurance session")
	if file := e.fetch(executed); bytes.Contains(file, []byte("secret state")) || bytes.Contains(file, []byte("cy@example.test")) {
		t.Error("the evidence contains the checkpoint or an e-mail address")
	}
	if _, err := approval.Fetch(ctx, e.withRole(roles.Approver), e.Tenant, executed, approval.FetchOptions{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("approver role: got %v, want permission denied", err)
	}

	first, second := e.open("one"), e.open("one")
	e.expect(first, "pending", "a file without a claim does not prove that none happened later")
	e.decide(e.bob, kind.AssuranceSlack, kind.Approve, first, second)
	e.expect(second, "approved", "one of 2 requests under one signature", "slack; only a node vouches")
	e.decide(e.bob, kind.AssuranceSlack, kind.Retract, first)
	e.expect(first, "withdrawn", `withdrawn by "bob"`)
	_, err := e.agent.CancelApproval(ctx, &cretov1.CancelApprovalRequest{Tenant: e.Tenant[:], RequestId: second})
	e.check(err)
	e.expect(second, "cancelled", `cancelled by "bot"`)

	for choice, outcome := range map[kind.Choice]string{kind.Deny: "denied", kind.Edit: "edited", kind.Respond: "responded"} {
		id := e.open("two")
		e.decide(e.cy, kind.AssurancePasskey, choice, id)
		e.decide(e.bob, kind.AssurancePasskey, kind.Approve, id)
		want := []string{"the denials reach the threshold", `reason "my reason"`, "counted no: it was late"}
		if choice == kind.Edit {
			want = append(want, `suggested {"amount":50}`)
		}
		e.expect(id, outcome, want...)
	}

	emergency := e.open("two")
	e.decide(e.dee, kind.AssurancePasskey, kind.BreakGlass, emergency)
	e.report(emergency, e.claim(emergency), "failed")
	e.expect(emergency, "failed", "approved by break-glass", "named for break-glass", "review none in this file")
	note, digest := approvalapi.NewAddendum([]byte("justified"))
	e.act(e.bob, kind.AssurancePasskey, &kind.ReviewBody{Request: emergency, Note: digest}, note)
	e.expect(emergency, "failed", `review "bob"`, `"justified"`)

	// The events of feature level 2, signed with the agent's and the approver's own keys.
	action, err := kind.NewAction(e.bot.id, "one", "invoice:8", "", map[string]any{"amount": 12})
	e.check(err)
	opened, err := kind.DecodeOpened(e.send(e.bot, kind.Request, &kind.RequestBody{Action: *action, Rendered: action.Digest()}).GetDetail())
	e.check(err)
	vote := e.send(e.bob, kind.Vote, &kind.VoteBody{Request: opened.Request, Choice: kind.Approve, ActionDigest: action.Digest(), RequestDigest: opened.RequestDigest})
	claim := e.send(e.bot, kind.Claim, &kind.ClaimBody{Request: opened.Request, ActionDigest: action.Digest()})
	file, err := approval.Fetch(ctx, level2Conn{e.auditor}, e.Tenant, opened.Request, approval.FetchOptions{})
	e.check(err)
	e.contains(e.text(file), "outcome claimed", "assurance own key", "no report in this file")
	proof := func(index uint64) []byte {
		r, err := cretov1.NewLedgerServiceClient(e.auditor).GetProof(ctx, &cretov1.GetProofRequest{Tenant: e.Tenant[:], Index: index, Wait: true})
		e.check(err)
		return r.GetFile()
	}
	shown := fmt.Sprintf(`request %d action one on invoice:8 parameters {"amount":12}`, opened.Request)
	if text := e.text(proof(vote.GetIndex()), proof(opened.Request), proof(claim.GetIndex())); strings.Count(strings.Join(strings.Fields(text), " "), shown) != 3 {
		t.Errorf("got %s, want the action in each plain proof", text)
	}
	e.contains(e.text(proof(e.detail(executed).GetVotes()[0].GetIndex())), "decision approve by "+e.bob.id.String()+" (passkey;", "add the proof of leaf")

	e.act(e.cy, kind.AssurancePasskey, &kind.EnrollBody{Human: e.cy.id, Subject: nhi.Digest{1}})
	_, err = e.service.Relay(ctx, e.Tenant, &kind.SessionBody{Human: e.cy.id, Token: nhi.Digest{1}, Duration: int64(time.Hour), Method: kind.SignInOIDC, Groups: []string{"sso"}})
	e.check(err)
	ignored, escalated := e.open("slow"), e.open("slow")
	e.advance(time.Minute, escalated, func(a *cretov1.Approval) bool { return a.GetChainStatus()[0].GetStep() == 1 })
	e.decide(e.cy, kind.AssuranceSession, kind.Approve, escalated)
	e.expect(escalated, "approved", `chain slow, step 2: in group "sso" by the claims`, "group memberships from an identity provider's claims")
	e.advance(20*time.Minute, opened.Request, func(a *cretov1.Approval) bool { return a.GetState() == "unknown" })
	e.expect(ignored, "expired", "no claim in this file")
	claimed, err := kind.DecodeClaimed(claim.GetDetail())
	e.check(err)
	e.report(opened.Request, hex.EncodeToString(claimed.Token[:]), "executed")
	e.expect(opened.Request, "unknown", "no report arrived in time")

	e.act(e.bob, kind.AssurancePasskey, &kind.StandingBody{
		Agent: e.bot.id, Operation: "one", Resource: "invoice:*", AtMost: []byte(`{"amount":900}`), Uses: 1, Duration: int64(time.Hour),
	})
	standing := e.open("one")
	e.expect(standing, "approved", `a standing grant for one on invoice:*, at most {"amount":900}`, "passkey, verified")
	e.advance(2*time.Hour, standing, func(a *cretov1.Approval) bool { return a.GetState() == "lapsed" })
	e.expect(standing, "lapsed")

	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: executed})
	e.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: e.bob.id})
	e.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: e.bot.id}) // a vote's reason is about the request
	eventually(t, "the erasures", func() bool {
		return e.detail(executed).GetVotes()[0].GetReason() == "" && strings.Contains(e.text(e.fetch(executed)), e.bob.id.String()+" (name erased)")
	})
	e.expect(executed, "executed", "reason (unverified) erased", "vote approve by human "+e.bob.id.String()+" (name erased)", "reason erased")
}

// mutate changes each field below v in turn, calls try, and restores the field.
func mutate(v reflect.Value, path string, try func(path string)) {
	old := reflect.New(v.Type()).Elem()
	old.Set(v)
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			mutate(v.Elem(), path, try)
		}
		return
	case reflect.Struct:
		for i := range v.NumField() {
			mutate(v.Field(i), path+"."+v.Type().Field(i).Name, try)
		}
		return
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if v.Type().Elem().Kind() != reflect.Uint8 || i == v.Len()/2 {
				mutate(v.Index(i), fmt.Sprintf("%s[%d]", path, i), try)
			}
		}
		return
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Bool:
		v.SetBool(!v.Bool())
	default:
		v.SetUint(v.Uint() ^ 1)
	}
	try(path)
	v.Set(old)
}

func TestOversight28AlteredEvidenceFails(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	id := e.executed()
	file, lastVote := e.fetch(id), e.detail(id).GetVotes()[1].GetIndex()
	other, err := approval.Decode(e.fetch(e.open("one")))
	e.check(err)
	e.check(e.StopNode(0))
	e.contains(e.text(file), "outcome executed")
	ev, err := approval.Decode(file)
	e.check(err)
	failedStep := func(file []byte) string {
		report, summary, err := approval.Verify(bytes.NewReader(file), e.keys, verify.Options{})
		failure, ok := errors.AsType[*verify.Failure](err)
		if !ok || report.OK || summary != nil || report.Steps[len(report.Steps)-1].Name != failure.Step {
			return "none"
		}
		return failure.Step
	}
	expect := func(what string, steps ...string) {
		t.Helper()
		altered, err := ev.Encode()
		e.check(err)
		if got := failedStep(altered); !slices.Contains(steps, got) {
			t.Errorf("%s: got a failure at step %s, want %v", what, got, steps)
		}
	}

	// The forger repairs every checksum.
	mutate(reflect.ValueOf(ev), "", func(path string) {
		switch {
		case path == ".AnyMember":
			// Released clients compute the request's digest to vote, so it cannot cover this flag.
			altered, err := ev.Encode()
			e.check(err)
			report, _, err := approval.Verify(bytes.NewReader(altered), e.keys, verify.Options{})
			e.check(err)
			e.contains(strings.Join(report.NotProved, "\n"), "members whom the request does not list")
		case path == ".Level7":
			expect(path, approval.StepCauses)
		case path == ".ProviderData":
			expect(path, approval.StepIdentities)
		case strings.Contains(path, ".Addenda"):
			expect(path, approval.StepTexts)
		case strings.HasPrefix(path, ".Entries"):
			expect(path, approval.StepProofs)
		default:
			expect(path, approval.StepRequest)
		}
	})
	needed := map[string]string{
		registry.KindRegister: approval.StepIdentities, kind.Publish: approval.StepRequest, kind.Request: approval.StepRequest,
		kind.Invite: approval.StepPasskeys, kind.Enroll: approval.StepPasskeys, kind.SetApprover: approval.StepEligibility,
		kind.Away: approval.StepEligibility, kind.Decide: approval.StepQuorum, kind.Granted: approval.StepOutcome, kind.Claim: approval.StepOutcome,
	}
	entries := ev.Entries
	for i := range entries {
		entry, original := &entries[i], entries[i]
		proof, err := verify.DecodeEventProof(entry.Proof)
		e.check(err)
		leaf, err := verify.DecodeLeaf(proof.Leaf)
		e.check(err)
		step := needed[leaf.Kind]
		if leaf.Kind == kind.Comment && leaf.Agent == e.bot.id {
			step = approval.StepVotes
		}
		if step != "" {
			ev.Entries = slices.Delete(slices.Clone(entries), i, i+1)
			expect("without "+leaf.Kind, step)
			ev.Entries = entries
		}
		if leaf.Kind != kind.Request && leaf.Index != lastVote {
			continue
		}
		entry.Addenda = nil
		expect("without the texts of "+leaf.Kind, approval.StepTexts)
		*entry = original
		mutate(reflect.ValueOf(proof), leaf.Kind, func(path string) {
			entry.Proof, err = proof.Encode()
			e.check(err)
			expect(path, approval.StepProofs)
		})
		*entry = original
	}
	ev.Entries = append(slices.Clone(entries), other.Entries[len(other.Entries)-1])
	expect("with another request", approval.StepContent)

	random := mathrand.New(mathrand.NewPCG(28, 0))
	for range 100 {
		altered, at := bytes.Clone(file), random.IntN(len(file)-sha256.Size)
		altered[at] ^= 1 << random.IntN(8)
		if got := failedStep(altered); got != verify.StepFile {
			t.Errorf("byte %d: got a failure at step %s, want file", at, got)
		}
		sum := sha256.Sum256(altered[:len(file)-sha256.Size])
		if copy(altered[len(file)-sha256.Size:], sum[:]); failedStep(altered) == "none" {
			t.Errorf("byte %d with a repaired checksum: got no failure", at)
		}
	}
}

func TestOversight29RevokedPasskeyKeepsOldEvidence(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	enrollment := e.enroll(e.bob)
	before, after := e.open("one"), e.open("one")
	e.decide(e.bob, kind.AssurancePasskey, kind.Approve, before)
	e.act(e.bob, kind.AssuranceSession, &kind.RevokePasskeyBody{Human: e.bob.id, Passkey: enrollment})
	e.expect(before, "approved", "passkey, verified", fmt.Sprintf("enrolled in leaf %d with the invitation", enrollment))

	body, reason := e.decision(kind.Approve, after)
	_, err := e.tryAct(e.bob, kind.AssurancePasskey, body, reason)
	if refusal, ok := errors.AsType[*approvalapi.Refusal](err); !ok || refusal.Reason != kind.ReasonPasskeyUnknown {
		t.Errorf("vote after the revocation: got %v, want %s", err, kind.ReasonPasskeyUnknown)
	}
	e.expect(after, "pending")
}
