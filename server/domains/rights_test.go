package domains

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/evidence/body"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
	starters "github.com/creto-systems/creto/oversight/policy"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/lane"
)

// rightsTenant submits events with the verdicts of the real authorizer.
type rightsTenant struct {
	*shop
	t          *testing.T
	authorizer edge.Authorizer
}

func newRightsTenant(t *testing.T, active uint32, strict bool, more ...ledger.Kind) *rightsTenant {
	s := &shop{d: New(), org: ledgertest.ID("org"), team: ledgertest.ID("team")}
	s.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: append(s.d.Kinds(), more...), Config: func(c *ledger.Config) { c.Tree = Tree }})
	w := &rightsTenant{s, t, s.d.Authorizer()}
	w.admin(ledger.KindTenantStrict, ledger.TenantStrictBody{Strict: strict})
	w.admin(meterkind.Account, meterkind.AccountBody{ID: s.org, Type: "org"})
	w.admin(meterkind.Account, meterkind.AccountBody{ID: s.team, Parent: s.org, Type: "team"})
	w.ada, w.bot = w.identity("ada", registry.Human, roles.Billing), w.Register("bot", registry.Agent)
	w.link = w.Delegate(nil, w.ada, w.bot, nil)
	return w
}

func (w *rightsTenant) identity(name string, typ registry.Type, held ...roles.Role) *ledgertest.Identity {
	who := w.Register(name, typ)
	w.setRoles(who, held...)
	return who
}

func (w *rightsTenant) setRoles(who *ledgertest.Identity, held ...roles.Role) {
	w.admin(ledger.KindRoleSet, ledger.RoleSetBody{ID: who.ID, Roles: append([]roles.Role{}, held...)})
}

// judge sets the verdict of the next submission.
func (w *rightsTenant) judge(e ledgertest.Signed) {
	w.t.Helper()
	w.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow}
	k, _ := w.Log.Kind(e.Event.Kind)
	w.WithView(w.Tenant, func(v ledger.View) {
		by, err := w.Log.Authorize(v, e.Event, e.By.Key.Public().ID(), w.Now)
		if err != nil || by.Refused != registry.OK || !ledger.NeedsVerdict(&k, by.Signer.Identity.Type) {
			return
		}
		if w.Verdict, err = w.authorizer.Authorize(v, e.Event, by); err != nil {
			w.t.Errorf("%s: %v", e.Event.Kind, err)
		}
	})
}

func (w *rightsTenant) send(e ledgertest.Signed) ledger.EventResult {
	w.t.Helper()
	w.judge(e)
	return w.Submit(e)[0]
}

// sign submits an event for the team's account. link is optional.
func (w *rightsTenant) sign(by *ledgertest.Identity, link *ledgertest.Link, kind string, body any) ledger.EventResult {
	w.t.Helper()
	e := w.Event(by, kind, body)
	e.Event.Account, e.Event.Addenda = w.team, []nhi.Digest{someDigest}
	if kind == meterkind.ExternalUsage {
		e.Event.Account = w.Tenant
	}
	if link != nil {
		e.Event.Link = link.ID
	}
	return w.send(e)
}

var someDigest = nhi.Digest{9}

// policy returns a policy under which payments need one approval by any of the people.
func (w *rightsTenant) policy(hard string, people ...nhi.ID) *approval.PublishBody {
	if len(people) == 0 {
		return &approval.PublishBody{Hard: hard}
	}
	chains := must(approval.EncodeChains([]approval.Chain{{
		Name: "c", MaxStanding: int64(time.Hour), BreakGlass: slices.Clone(people),
		Steps: []approval.Step{{Eligible: people, Approve: 1, Deny: 1, Timeout: int64(24 * time.Hour)}},
	}}))
	return &approval.PublishBody{Hard: hard, Soft: `@id("pay") @oversight("c") forbid (principal, action == Action::"pay", resource);`, Chains: chains}
}

// request has the agent ask for a payment.
func (w *rightsTenant) request(resource string) (ledger.EventResult, approval.VoteBody) {
	w.t.Helper()
	action := approval.Action{Operation: "pay", Resource: resource, Parameters: []byte("{}"), Agent: w.bot.ID}
	r := w.sign(w.bot, w.link, approval.Request, approval.RequestBody{Action: action, Rendered: someDigest})
	vote := approval.VoteBody{Request: r.Index, Choice: approval.Approve, ActionDigest: action.Digest()}
	if r.Outcome.Accepted() {
		vote.RequestDigest = must(approval.DecodeOpened(r.Detail)).RequestDigest
	}
	return r, vote
}

func (w *rightsTenant) claim(vote approval.VoteBody) ledger.EventResult {
	return w.sign(w.bot, w.link, approval.Claim, approval.ClaimBody{Request: vote.Request, ActionDigest: vote.ActionDigest})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type rightsSigner struct {
	*ledgertest.Identity
	role string
	link *ledgertest.Link
}

func (s rightsSigner) in(who string, optedIn bool) bool {
	return slices.ContainsFunc(strings.Fields(who), func(name string) bool {
		return name == s.role || name == s.Type.String()+":"+s.role || name == s.Type.String()+":*" ||
			name == "opted-in" && optedIn && s.role == roles.TenantAdmin.String()
	})
}

// signers returns a human and a service for each role and for none, and the wildcard agent.
func (w *rightsTenant) signers() (signers []rightsSigner) {
	for _, typ := range []registry.Type{registry.Human, registry.Service} {
		signers = append(signers, rightsSigner{Identity: w.identity(typ.String(), typ), role: "none"})
		for _, r := range roles.All() {
			if r.OfTenant() {
				signers = append(signers, rightsSigner{Identity: w.identity(typ.String()+r.String(), typ, r), role: r.String()})
			}
		}
	}
	agent := w.Register("wildcard", registry.Agent)
	return append(signers, rightsSigner{agent, "wildcard", w.Delegate(nil, w.identity("issuer", registry.Human), agent, nil)})
}

// populate creates what the rows of rightsTable refer to, and returns their variables. A []byte, or
// a function that returns one for a signer, is a whole encoded body.
func (w *rightsTenant) populate(signers []rightsSigner) map[string]any {
	owner, spare := w.identity("owner", registry.Human, roles.Approver), w.Register("spare", registry.Agent)
	people := []nhi.ID{owner.ID}
	for _, s := range signers {
		if s.Type == registry.Human {
			people = append(people, s.ID)
		}
	}
	policy := w.policy(authz.DefaultHard, people...)
	w.admin(approval.Publish, policy)
	w.budget(w.team, "tokens", 1000)
	byBot := func(kind string, body any) uint64 { return w.Accepted(w.sign(w.bot, w.link, kind, body)).Index }

	_, unreported := w.request("unreported")
	w.Accepted(w.sign(owner, nil, approval.Vote, unreported))
	w.Accepted(w.claim(unreported))
	w.Advance(oversight.StartWindow + oversight.ReportWindow + time.Minute)
	w.Tick()
	_, claimed := w.request("claimed")
	w.Accepted(w.sign(owner, nil, approval.Vote, claimed))
	fence := must(approval.DecodeClaimed(w.Accepted(w.claim(claimed)).Detail)).Token
	_, pending := w.request("pending")
	standing := w.Accepted(w.sign(owner, nil, approval.Standing, approval.StandingBody{
		Agent: spare.ID, Operation: "pay", Resource: "x", Uses: 1, Duration: int64(time.Hour),
	})).Index

	prices := must(price.ParseBook(fmt.Appendf(nil, `{"id":"list","currency":"USD","effective":"2026-01-01T00:00:00Z","charges":[%s]}`, testCharges)))
	book := meterkind.BookBody{SHA256: prices.Hash(), ID: "list", Currency: "USD", Effective: prices.Effective.UnixNano()}
	w.admin(meterkind.BookPropose, book)
	w.Accepted(w.sign(w.ada, nil, meterkind.BookActivate, book))
	soon := w.Now + int64(time.Hour)
	token := nhi.Digest{1}
	w.admin(registry.KindTokenCreate, registry.TokenCreateBody{Token: token, Agent: w.bot.ID, Link: w.link.ID, Actions: []string{"inference.*"}, Expires: soon})
	call := meterkind.CallReserveBody{
		Deployment: "d", Model: "m", DataClass: meterkind.TokenDataClass([]string{"inference.*"}), Book: book.SHA256, Currency: "USD",
		MaxCost: 1, Bounds: map[string]uint64{"input_tokens": 1}, Timeout: int64(time.Hour),
	}
	relayed := w.Under(w.link, w.identity("gateway", registry.Service, roles.Inference), meterkind.CallReserve, w.team, call)
	relayed.Event.Agent, relayed.Event.Gateway = w.bot.ID, &nhi.Gateway{Token: token, Intent: someDigest}

	template := &sandboxkind.TemplateBody{Name: "t", Image: "host", Digest: someDigest, Class: sandboxkind.Container, Resources: sandboxkind.DefaultResources()}
	w.admin(sandboxkind.SetTemplate, template)
	sandbox := byBot(sandboxkind.Create, createBody)

	fresh := ledgertest.NewIdentity(w.t, "fresh", registry.Agent)
	spareLink := w.Delegate(nil, owner, spare, func(l *registry.Link) { l.Scopes[0].Actions = []string{meterkind.Usage} })
	binding := w.admin(workload.KindBind, &workload.BindBody{
		Name: "bound", Selector: workload.Selector{Issuer: "https://id.example.com", Audience: "a", Subject: "bound"},
		Agent: spare.ID, Link: spareLink.ID, Actions: []string{meterkind.Usage},
	}).Index
	root := *spareLink.Body
	root.Nonce[15]++
	keyless := ledgertest.ID("keyless")
	w.admin(registry.KindRegister, &registry.RegisterBody{ID: keyless, Type: registry.Human})
	link, signature, id, err := registry.SignLink(owner.Key, &root)
	if err != nil {
		w.t.Fatal(err)
	}
	return map[string]any{
		"TENANT": w.Tenant, "ORG": w.org, "TEAM": w.team, "OWNER": owner.ID,
		"SPARE": spare.ID, "SPARE_LINK": nhi.Digest(spareLink.ID), "TOKEN": token, "BINDING": binding,
		"NEW": ledgertest.ID("new"), "DIGEST": someDigest, "SOON": soon, "BOOK": book.SHA256,
		"KEM": fmt.Sprintf(`"hex:%x"`, make([]byte, 1184)), "MESSAGE": fmt.Sprintf(`"hex:%x"`, make([]byte, 24)),

		"REQUEST": pending.Request, "ACTION": pending.ActionDigest, "SHOWN": pending.RequestDigest, "STANDING": standing,
		"CLAIMED": claimed.Request, "FENCE": fmt.Sprintf(`"hex:%x"`, fence[:]), "UNKNOWN": unreported.Request,
		"USAGE":   byBot(meterkind.Usage, must(body.FromJSON(meterkind.Usage, []byte(`{"1":{"tokens":1}}`)))),
		"LEASE":   byBot(meterkind.Reserve, meterkind.ReserveBody{Meter: "tokens", Want: 10}),
		"CALL":    w.Accepted(w.send(relayed)).Index,
		"SANDBOX": sandbox,

		"POLICY": w.Encode(policy), "CALL_BODY": w.Encode(call), "TEMPLATE": w.Encode(template),
		"REGISTER": w.Encode(w.Registration(w.Tenant, fresh)),
		"ROTATE":   w.Encode(must(registry.NewRotation(ledgertest.NewIdentity(w.t, "next", registry.Agent).Key, w.LedgerID, w.Tenant, spare.ID, spare.Type, w.Now))),
		"ASSIGNED_LINK": func(signer nhi.ID) []byte {
			l := root
			l.Issuer, l.IssuerKey, l.Suite, l.Origin = keyless, nhi.KeyID{}, 0, &registry.Origin{Method: registry.OriginAssigned, By: signer}
			return w.Encode(&registry.AssignLinkBody{Body: must(l.Encode())})
		},
		"SANDBOX_USAGE": w.Encode(&sandboxkind.UsageBody{Claim: sandbox, Quantities: map[string]uint64{sandboxkind.MeterCPU: 1, sandboxkind.MeterWall: 1}, From: sandboxkind.FromWait4, Sequence: 1}),
		"ATTESTATION": w.Encode(&sandboxkind.ReportBody{
			Claim: sandbox, Statement: []byte("x"), StatementDigest: sha256.Sum256([]byte("x")), Sequence: 1, Status: sandboxkind.Finished,
		}),
		"ROOT_LINK": w.Encode(&registry.RegisterLinkBody{
			Body: link, Signature: signature, Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}},
			Countersignature: must(registry.Countersign(w.Authority.Key, id)),
		}),
	}
}

func (r rightsRow) encode(kind string, vars map[string]any) ([]byte, error) {
	switch v := vars[strings.TrimPrefix(r.body, "$")].(type) {
	case []byte:
		return v, nil
	case func(signer nhi.ID) []byte:
		return v(vars["SELF"].(nhi.ID)), nil
	}
	return body.FromJSON(kind, []byte(os.Expand(r.body, func(name string) string {
		switch v := vars[name].(type) {
		case nhi.ID:
			return fmt.Sprintf(`"id:%s"`, v)
		case nhi.Digest:
			return fmt.Sprintf(`"hex:%x"`, v[:])
		default:
			return fmt.Sprint(v)
		}
	})))
}

func TestEveryKindAgainstEveryRole(t *testing.T) {
	lane.Volume(t)
	t.Run("default", func(t *testing.T) { checkRightsTable(t, false) })
	t.Run("opted-in", func(t *testing.T) { checkRightsTable(t, true) })
}

func checkRightsTable(t *testing.T, optedIn bool) {
	w := newRightsTenant(t, ledger.SupportedLevel, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: optedIn})
	signers := w.signers()
	if optedIn { // to save time, because the setting concerns only these
		signers = slices.DeleteFunc(signers, func(s rightsSigner) bool { return !s.in("none tenant-admin registrar", false) })
	}
	vars := w.populate(signers)
	kinds := w.Log.Kinds()
	if rows := len(rightsTable) + len(systemKinds); rows != len(kinds) {
		t.Errorf("got %d rows for %d kinds", rows, len(kinds))
	}
	for _, k := range kinds {
		if _, ok := rightsTable[k.Name]; ok {
			continue
		}
		if !slices.Contains(systemKinds, k.Name) {
			t.Errorf("%s has no row in rightsTable", k.Name)
		} else if r := w.Submit(w.Event(w.Authority, k.Name, struct{}{}))[0]; !errors.Is(r.Err, ledger.ErrWrongLog) {
			t.Errorf("%s in a tenant's log: got %v, want %v", k.Name, r.Err, ledger.ErrWrongLog)
		}
	}
	// Refused events change nothing, so they go first and all meet the same state.
	for _, allowed := range []bool{false, true} {
		for _, k := range kinds {
			row, ok := rightsTable[k.Name]
			if !ok {
				continue
			}
			wrong := map[string]string{}
			for _, s := range signers {
				if s.in(row.who, optedIn) != allowed {
					continue
				}
				vars["SELF"] = s.ID
				raw, err := row.encode(k.Name, vars)
				if err != nil {
					t.Fatalf("%s: %v", k.Name, err)
				}
				r := w.sign(s.Identity, s.link, k.Name, raw)
				refused := r.Outcome == verify.OutcomeUnauthorized || needsTwoAdmins(r) ||
					r.Outcome == verify.OutcomeNotFound && slices.Contains(hiddenKinds, k.Name)
				if r.State != ledger.Sequenced || r.Outcome == verify.OutcomeInvalid || refused == allowed {
					wrong[describe(r)] += fmt.Sprintf(" %s:%s", s.Type, s.role)
				}
			}
			for got, who := range wrong {
				t.Errorf("%s: got %q, want allowed = %t, for%s", k.Name, got, allowed, who)
			}
		}
	}
}

func describe(r ledger.EventResult) string {
	if r.State != ledger.Sequenced {
		return fmt.Sprint(r.State, ": ", r.Err)
	}
	if why := refusal.Decode(r.Kind, r.Outcome, r.Detail); why != nil {
		return r.Outcome.String() + ": " + why.Text()
	}
	return r.Outcome.String()
}

func (w *rightsTenant) want(text string, r ledger.EventResult) {
	w.t.Helper()
	if got := describe(r); !strings.Contains(got, text) {
		w.t.Errorf("%s: got %q, want %q", r.Kind, got, text)
	}
}

const (
	accepted   = "accepted"
	needsAdmin = "unauthorized: policy.publish requires the tenant-admin role"
)

func TestWhichPermitsAllowPublishing(t *testing.T) {
	w := newRightsTenant(t, level.Access, true)
	eve := w.Register("eve", registry.Human)
	for _, c := range []struct{ scope, want string }{
		{`principal, action, resource`, needsAdmin},
		{`principal == Human::"EVE", action, resource`, needsAdmin},
		{`principal, action in Action::"policy", resource`, needsAdmin},
		{`principal == Human::"other", action == Action::"policy.publish", resource`, needsAdmin},
		{`principal, action == Action::"policy.publish", resource in Account::"TEAM"`, needsAdmin},
		{`principal == Human::"EVE", action == Action::"policy.publish", resource`, accepted},
		{`principal is Human, action in [Action::"pay", Action::"policy.publish"], resource`, accepted},
	} {
		scope := strings.NewReplacer("EVE", eve.ID.String(), "TEAM", w.team.String()).Replace(c.scope)
		policy := w.policy(authz.DefaultHard + `@id("x") permit (` + scope + ");")
		w.admin(approval.Publish, policy)
		t.Log(c.scope)
		w.want(c.want, w.send(w.Event(eve, approval.Publish, policy)))
		w.want(needsAdmin, w.sign(eve, nil, approval.Publish, policy)) // for the team's account
	}
}

func TestWhichDelegationsAllowAdministration(t *testing.T) {
	w := newRightsTenant(t, level.Access, true)
	ops, other := w.Register("ops", registry.Service), w.Register("other", registry.Agent)
	naming := func(actions ...string) func(*registry.Link) {
		return func(l *registry.Link) { l.Scopes = []registry.Scope{{Actions: actions, Resource: "*"}} }
	}
	quota := meterkind.QuotaBody{Account: w.team, Meter: "tokens", Period: meterkind.Total, Limit: 100, Mode: meterkind.Block}
	const needsName = "or a delegation from the authority that names it"
	w.want(needsName, w.sign(ops, w.Delegate(nil, w.ada, ops, naming("quota.*")), meterkind.Set, quota))
	narrowed := w.Delegate(w.Delegate(nil, w.ada, other, nil), other, ops, naming(meterkind.Set))
	w.want(needsName, w.sign(ops, narrowed, meterkind.Set, quota))
	named := w.Delegate(nil, w.ada, ops, naming("quota.*", meterkind.Set))
	w.want(accepted, w.sign(ops, named, meterkind.Set, quota))

	// Whoever set a quota can write off its leases, but only while the delegation lasts.
	writeOff := func(link *ledgertest.Link) ledger.EventResult {
		lease := w.Accepted(w.sign(w.bot, w.link, meterkind.Reserve, meterkind.ReserveBody{Meter: "tokens", Want: 1, TTL: int64(time.Minute)})).Index
		w.Advance(time.Hour)
		w.Tick()
		return w.sign(ops, link, meterkind.WriteOff, meterkind.CloseBody{Lease: lease})
	}
	w.want(accepted, writeOff(named))
	w.admin(registry.KindRevokeLink, registry.RevokeLinkBody{Link: named.ID})
	w.want(needsName, writeOff(nil))
}

func TestRemovingARoleStopsItsKey(t *testing.T) {
	w := newRightsTenant(t, level.Access, true)
	eve := w.identity("eve", registry.Human, roles.TenantAdmin)
	w.want(accepted, w.send(w.Event(eve, approval.Publish, w.policy(authz.DefaultHard))))
	lease := w.Accepted(w.sign(eve, nil, meterkind.Reserve, meterkind.ReserveBody{Meter: "tokens", Want: 10})).Index

	inFlight := w.Event(eve, approval.Publish, w.policy(authz.DefaultHard))
	w.judge(inFlight)
	w.setRoles(eve)
	w.want(needsAdmin, w.Submit(inFlight)[0])
	w.want("quota.reserve requires the tenant-admin, billing, developer or agent role",
		w.sign(eve, nil, meterkind.Reserve, meterkind.ReserveBody{Meter: "tokens", Want: 10}))
	w.want(accepted, w.sign(eve, nil, meterkind.Close, meterkind.CloseBody{Lease: lease, Spent: 3}))
}

func TestWhereLeastPrivilegeApplies(t *testing.T) {
	reserve := meterkind.ReserveBody{Meter: "tokens", Want: 1}
	for _, c := range []struct {
		level        uint32
		strict       bool
		none, narrow string
	}{
		{level.Access - 1, true, accepted, accepted},
		{level.Access, false, accepted, "unauthorized"},
		{level.Access, true, "unauthorized", "unauthorized"},
	} {
		w := newRightsTenant(t, c.level, c.strict)
		t.Logf("level %d, strict %t", c.level, c.strict)
		eve := w.identity("eve", registry.Human)
		w.want(c.none, w.send(w.Event(eve, approval.Publish, w.policy(authz.DefaultHard))))
		w.want(c.none, w.sign(eve, nil, meterkind.Reserve, reserve))
		w.want(c.narrow, w.sign(w.identity("gateway", registry.Service, roles.Inference), nil, meterkind.Reserve, reserve))
		w.want(accepted, w.sign(w.Register("shop", registry.Service), nil, meterkind.Reserve, reserve))

		w.admin(approval.Publish, w.policy(authz.DefaultHard, eve.ID, w.identity("bob", registry.Human, roles.Approver).ID))
		_, vote := w.request("invoice")
		w.want(c.none, w.sign(eve, nil, approval.Vote, vote))
	}
}

func TestVotesNeedARole(t *testing.T) {
	w := newRightsTenant(t, level.Access, true)
	finn := w.identity("finn", registry.Human, roles.Member)
	w.admin(approval.Publish, w.policy(authz.DefaultHard, finn.ID))
	_, approved := w.request("approved")
	w.want(accepted, w.sign(finn, nil, approval.Vote, approved))
	_, broken := w.request("broken")
	breakGlass := func(vote approval.VoteBody) ledger.EventResult {
		return w.sign(finn, nil, approval.Decide, approval.DecideBody{
			Choice: approval.BreakGlass, Reason: someDigest,
			Ballots: []approval.Ballot{{Request: vote.Request, ActionDigest: vote.ActionDigest, RequestDigest: vote.RequestDigest}},
		})
	}
	w.want(accepted, breakGlass(broken))
	_, pending := w.request("pending")

	w.setRoles(finn)
	const needsRole = "unauthorized: deciding requires the approver, member or tenant-admin role"
	w.want(needsRole, w.sign(finn, nil, approval.Vote, pending))
	w.want(needsRole, breakGlass(pending))
	for _, vote := range []approval.VoteBody{approved, broken} {
		if r := w.claim(vote); r.Outcome.Accepted() {
			t.Errorf("claimed request %d after its only approver lost the role", vote.Request)
		}
	}
	if r, _ := w.request("later"); r.Outcome.Accepted() {
		t.Error("a new request waits for a person without a role")
	}
}

func TestStartersLetOnlyAdminsPublish(t *testing.T) {
	for _, strict := range []bool{false, true} {
		w := newRightsTenant(t, level.Access, strict)
		eve, admin := w.Register("eve", registry.Human), w.identity("tenant admin", registry.Human, roles.TenantAdmin)
		for _, name := range starters.Starters() {
			dir := filepath.Join(t.TempDir(), name)
			if err := starters.WriteStarter(name, dir); err != nil {
				t.Fatal(err)
			}
			policy := w.policy(must(starters.ReadDir(dir)).Hard)
			w.admin(approval.Publish, policy)
			w.want("denied: forbidden by policies only-tenant-admins-publish", w.send(w.Event(eve, approval.Publish, policy)))
			w.want(accepted, w.send(w.Event(admin, approval.Publish, policy)))
		}
	}
}

// A registrar must not be able to delegate what the ledger treats as administrative.
func TestRegistrarsKnowEveryAdministrativeKind(t *testing.T) {
	for _, k := range New().Kinds() {
		// The handlers of a team's record and of a customer's terms accept no delegation.
		if k.Right.Admin && !registry.Administrative(k.Name) && k.Name != approval.SetTeam && k.Name != "customer.terms" {
			t.Errorf("registry.Administrative(%q) is false", k.Name)
		}
	}
}

func TestAStolenRegistrarKeyCannotPublishOrVote(t *testing.T) {
	w := newRightsTenant(t, level.Access, false)
	registrar := w.identity("registrar", registry.Human, roles.Registrar)
	puppet := w.RegisterIn(w.Tenant, registrar, "puppet", registry.Human)
	policy := w.policy(authz.DefaultHard+`@id("x") permit (principal, action == Action::"policy.publish", resource);`, puppet.ID)
	w.admin(approval.Publish, policy)
	for _, who := range []*ledgertest.Identity{registrar, puppet} {
		w.want(needsAdmin, w.send(w.Event(who, approval.Publish, policy)))
	}
	if r, _ := w.request("invoice"); r.Outcome.Accepted() {
		t.Error("a request waits for an unconfirmed person")
	}

	w.admin(registry.KindConfirm, registry.ConfirmBody{ID: puppet.ID})
	_, vote := w.request("invoice")
	w.want(accepted, w.sign(puppet, nil, approval.Vote, vote))
	w.want(accepted, w.send(w.Event(puppet, approval.Publish, policy)))
}

// acceptAll handles a kind that registry.Administrative does not know.
type acceptAll struct{ ledger.Handler }

func (acceptAll) Name() string           { return "test" }
func (acceptAll) Tables() []ledger.Table { return nil }
func (acceptAll) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func TestOnlyTheAuthorityDelegatesAdministration(t *testing.T) {
	const kind = "test.admin"
	w := newRightsTenant(t, level.Access, false, ledger.Kind{Name: kind, Handler: acceptAll{}, Right: ledger.AdminRight()})
	registrar, owner, keyless := w.identity("registrar", registry.Human, roles.Registrar), w.Register("owner", registry.Human), ledgertest.ID("keyless")
	w.admin(registry.KindRegister, &registry.RegisterBody{ID: keyless, Type: registry.Human})
	for by, want := range map[*ledgertest.Identity]string{w.Authority: accepted, registrar: "a delegation from the authority"} {
		l := *w.link.Body
		l.Issuer, l.IssuerKey, l.Nonce, l.Scopes = owner.ID, owner.Key.Public().ID(), by.ID, []registry.Scope{{Actions: []string{kind}, Resource: "*"}}
		link, signature, id, err := registry.SignLink(owner.Key, &l)
		if err != nil {
			t.Fatal(err)
		}
		w.Accepted(w.send(w.Event(by, registry.KindRegisterLink, &registry.RegisterLinkBody{
			Body: link, Signature: signature, Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}},
			Countersignature: must(registry.Countersign(by.Key, id)),
		})))
		w.want(want, w.sign(w.bot, &ledgertest.Link{ID: id}, kind, struct{}{}))

		l.Issuer, l.IssuerKey, l.Suite, l.Origin = keyless, nhi.KeyID{}, 0, &registry.Origin{Method: registry.OriginAssigned, By: by.ID}
		link = must(l.Encode())
		w.Accepted(w.send(w.Event(by, registry.KindAssignLink, &registry.AssignLinkBody{Body: link})))
		w.want(want, w.sign(w.bot, &ledgertest.Link{ID: registry.LinkIDOf(link)}, kind, struct{}{}))
	}
}
