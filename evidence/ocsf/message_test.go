package ocsf

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

type readableCase struct {
	entry   Entry
	message string // after the kind; ID stands for the subject
	json    string // expected in the encoded event
}

func readableCases(t *testing.T) []readableCase {
	with := func(code verify.OutcomeCode, kind string, body, detail any) Entry {
		in := entry(t, 1, kind, body, func(l *verify.Leaf) { l.Outcome.Code = code })
		if detail != nil {
			in.Detail = canon.MustMarshal(detail)
		}
		return in
	}
	ok := func(kind string, body, detail any) Entry { return with(verify.OutcomeAccepted, kind, body, detail) }
	vote := func(choice oversight.Choice) oversight.DecideBody {
		return oversight.DecideBody{Choice: choice, Ballots: []oversight.Ballot{{Request: 26}}}
	}
	now := func(state oversight.State) oversight.Decided {
		return oversight.Decided{Results: []oversight.BallotResult{{Counted: true, State: state}}}
	}
	const expires = 1_800_000_000_000_000_000
	batch := oversight.DecideBody{Choice: oversight.Approve, Ballots: []oversight.Ballot{{Request: 1}, {Request: 2}}}
	console := vote(oversight.Approve)
	console.By = oversight.Actor{Human: subject, Assurance: oversight.AssuranceSession}
	pay := oversight.RequestBody{Action: oversight.Action{Operation: "pay", Resource: "invoice:1", Parameters: []byte(`{"amount":60000}`)}}
	link := registry.Link{Issuer: subject, Subject: subject, Expires: expires / 1_000_000, Scopes: []registry.Scope{}, Budgets: []registry.Budget{{Window: registry.Day}}, Oversight: []string{}}
	granted := ok(oversight.Granted, oversight.Grant{Votes: []uint64{}}, nil)
	granted.Payload = canon.MustMarshal(oversight.Grant{Request: 39, Votes: []uint64{}, BreakGlass: true})
	malformed := with(verify.OutcomeInvalid, registry.KindSuspend, map[int]any{1: []byte{1, 2}, 2: 7, 3: "x", 9: 1}, map[int]int{77: 1})
	malformed.BodyType = reflect.TypeFor[registry.StatusBody]()

	send := message.SendBody{To: subject, Session: 7, Size: 1100}
	prekeys := message.PrekeysBody{Keys: []message.Prekey{{DH: [32]byte{1}, KEM: make([]byte, 1184)}, {KEM: make([]byte, 1184)}}}

	restore := ledger.Restore{How: ledger.Restored, Cutoff: expires, Resumed: expires + 3600e9, Stopped: true}
	restored := ok(ledger.KindTenantRestored, restore, nil)
	restored.Payload = canon.MustMarshal(restore)

	tool := oversight.RequestBody{Action: oversight.Action{Operation: "tool.Bash", Resource: "repo", Parameters: []byte("{}"), Arguments: nhi.Digest{0xab}}}

	confirmed := entry(t, 8, oversight.Stop, oversight.StopBody{Agent: subject}, func(l *verify.Leaf) {
		l.Link, l.Assurance, l.Token = nhi.LinkID{}, verify.AssuranceGateway, nhi.ConfirmationToken(7)
	})
	confirm := oversight.ConfirmBody{Events: []nhi.Digest{{1}}, By: oversight.Actor{Human: subject, Assurance: oversight.AssurancePasskey}}

	return []readableCase{
		{confirmed, "set the kill switch of agent ID, confirmed with a passkey in event 7", `"actor":{"user":{"uid":"` + signer.String()},
		{ok(oversight.Confirm, confirm, nil), "confirmed a change with a passkey", `"actor":{"user":{"uid":"` + subject.String()},
		{ok(oversight.Request, tool, oversight.Opened{Request: 7, Claimed: &oversight.Claimed{Leases: []uint64{}}}),
			"requested to tool.Bash repo, allowed without approval, request 7", `"operation":"tool.Bash","resource":"repo"`},
		{ok(oversight.Request, tool, oversight.Opened{Request: 7}), "requested approval to tool.Bash repo, request 7", `"action":{"arguments":"ab00`},
		{restored, "the ledger was restored, entries after 2027-01-15T08:00:00Z are lost, resumed at 2027-01-15T09:00:00Z, " +
			"the kill switch of the whole tenant is set", `"severity":"High"`},
		{ok(ledger.KindRoleSet, ledger.RoleSetBody{ID: subject, Roles: []roles.Role{roles.Auditor}}, demotion),
			"set the roles of ID to auditor, assigned auditor, revoked tenant-admin", `"privileges":["tenant-admin"]`},
		{ok(message.Prekeys, prekeys, nil), "published 2 one-time prekeys", `"body":{"keys":2}`},
		{ok(message.Send, send, nil), "sent a message to ID, 1100 bytes, session 7", ""},
		{with(verify.OutcomeLimit, message.Send, send, message.Refusal{Reason: message.ReasonMailboxFull}),
			"refused to send a message to ID, 1100 bytes, session 7: limit (mailbox_full)", ""},
		{ok(message.Ack, message.AckBody{Read: []uint64{8, 9}}, message.Acked{Removed: 2}), "acknowledged messages, 2 removed", `"read":[8,9]`},
		{ok(oversight.Decide, vote(oversight.Approve), now(oversight.StatePending)), "approved request 26 (now pending)", `"choice":"approve"`},
		{ok(oversight.Decide, vote(oversight.Deny), now(oversight.StateDenied)), "denied request 26 (now denied)", `"detail":{"results":[{"counted":true,"state":"denied"}]}`},
		{ok(oversight.Decide, vote(oversight.BreakGlass), now(oversight.StateApproved)), "used break-glass on request 26 (now approved)", `"choice":"break_glass"`},
		{ok(oversight.Decide, batch, oversight.Decided{Results: []oversight.BallotResult{{Refused: oversight.ReasonSelfApproval}, {State: oversight.StateExpired}}}),
			"approved request 1 (refused: self_approval); request 2 (not counted; expired)", ""},
		{ok(oversight.Decide, console, nil), "approved request 26", `"actor":{"user":{"uid":"ID"}}`},
		{with(verify.OutcomeUnauthorized, oversight.Decide, console, oversight.Refusal{Reason: oversight.ReasonNotEligible}),
			"refused to approve request 26: unauthorized (not_eligible)", `"actor":{"user":{"uid":"` + signer.String()},
		{ok(oversight.Decide, nil, nil), "recorded, details not available", ""},
		{ok(oversight.Vote, oversight.VoteBody{Request: 3, Choice: oversight.Deny}, oversight.Voted{Counted: true, State: oversight.StateDenied}), "denied request 3 (now denied)", ""},
		{ok(oversight.Claim, oversight.ClaimBody{Request: 7, Prompted: true}, nil), "claimed request 7 to ask the agent's owner in the client", `"prompted":true`},
		{ok(oversight.Standing, oversight.StandingBody{Agent: subject, Operation: "tool.Bash", Always: true, Command: "npm install"}, nil),
			`allowed "npm install" in tool.Bash always, for the agents of ID`, `"always":true`},
		{granted, "request 39 was approved by break-glass", `"severity":"High"`},
		// These parameters have the length of an ID, and so has the token.
		{ok(oversight.Request, pay, oversight.Opened{Request: 26}), "requested approval to pay invoice:1, request 26", `"parameters":{"amount":60000}`},
		{ok(oversight.Report, oversight.ReportBody{Request: 3, Token: oversight.FencingToken{0xab}, Result: oversight.ResultFailed}, nil),
			"reported request 3 as failed", `"token":"ab000000000000000000000000000000"`},
		{ok(oversight.Request, pay, oversight.Opened{}), "requested to pay invoice:1, allowed without approval", ""},
		{ok(oversight.Stop, oversight.StopBody{Agent: subject}, nil), "set the kill switch of agent ID", `"body":{"agent":"ID"}`},
		{ok(oversight.Stop, oversight.StopBody{Resume: true}, nil), "cleared the kill switch of the whole tenant", ""},
		{ok(oversight.Enroll, oversight.EnrollBody{Human: subject, Invitation: []byte("secret")}, nil), "enrolled a passkey for ID", `"body":{"human":"ID"}`},
		{ok(ledger.KindReadTokenAdd, ledger.ReadTokenBody{Expires: expires, Roles: []roles.Role{roles.Auditor}}, nil),
			"added a read token, roles auditor, until 2027-01-15T08:00:00Z", `"roles":["auditor"]`},
		{ok(ledger.KindRoleSet, ledger.RoleSetBody{ID: subject, Roles: []roles.Role{}}, nil), "set the roles of ID to none", `"roles":[]`},
		{ok(ledger.KindTenantStrict, ledger.TenantStrictBody{Strict: true}, nil), "turned strict mode on", ""},
		{ok(ledger.KindTenantStrict, ledger.TenantStrictBody{}, nil), "turned strict mode off", ""},
		{ok(ledger.KindMember, ledger.MemberBody{Op: ledger.MemberPromote, Node: subject}, nil), "changed the membership: promote node ID", ""},
		{ok(registry.KindRegister, registry.RegisterBody{ID: subject, Type: registry.Human, Public: make([]byte, 99), Possession: make([]byte, 99)}, nil),
			"registered human ID", `"body":{"id":"ID","suite"`},
		{ok(registry.KindRevoke, registry.StatusBody{ID: subject, Reason: "a, b\n", Key: nhi.Digest{0xab}}, nil),
			"revoked key ab" + strings.Repeat("0", 62) + ` of identity ID, reason "a, b\n"`, ""},
		{ok(registry.KindRegisterLink, registry.RegisterLinkBody{Body: canon.MustMarshal(link), Signature: []byte{1}}, nil),
			"delegated from ID to ID, until 2027-01-15T08:00:00Z", `"window":"day"`},
		{with(verify.OutcomeDenied, sandbox.Create, sandbox.CreateBody{Template: "py", Network: sandbox.NetworkNone}, ledger.PolicyRefusal{Policies: []string{"p1", "p2"}}),
			"refused to request a sandbox, template py, network none: denied (p1,p2)", ""},
		{with(verify.OutcomeNotFound, sandbox.Kill, sandbox.KillBody{Claim: 4}, sandbox.Refusal{Hint: "gone"}), "refused to kill sandbox 4: not_found", `"detail":{"hint":"gone"}`},
		{with(verify.OutcomeRevoked, "usage", nil, registry.Refusal{Name: "identity_revoked"}), "revoked (identity_revoked)", ""},
		{malformed, "refused: invalid", `"unmapped":{"entry":{"index":1}}`},
	}
}

func TestEventsAreReadable(t *testing.T) {
	expand := strings.NewReplacer("ID", subject.String()).Replace
	for _, c := range readableCases(t) {
		e := convert(t, c.entry)
		if want := e.Metadata.EventCode + ": " + expand(c.message); e.Message != want {
			t.Errorf("got message %q, want %q", e.Message, want)
		}
		if line, err := e.encode(0); err != nil || !strings.Contains(string(line), expand(c.json)) {
			t.Errorf("got %s, %v; want %s in it", line, err, expand(c.json))
		}
	}
}

// FuzzDecode checks that no body or detail stops the forwarder or outgrows a syslog message.
func FuzzDecode(f *testing.F) {
	f.Add(canon.MustMarshal(map[int]any{1: []any{map[int]any{1: -1}, 5}, 2: 262}))
	f.Add(canon.MustMarshal(map[int]any{1: subject, 2: make([]byte, 9000)}))
	f.Add(canon.MustMarshal(map[int]any{1: map[int]any{1: strings.Repeat("<", 9000), 2: "é", 3: []byte("{")}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for kind, body := range map[string]any{
			oversight.Decide: oversight.DecideBody{}, oversight.Request: oversight.RequestBody{}, ledger.KindReadTokenAdd: ledger.ReadTokenBody{},
		} {
			in := entry(t, 1, kind, nil, func(l *verify.Leaf) { l.Outcome.Code = verify.OutcomeInvalid })
			in.Payload, in.Detail, in.BodyType = data, data, reflect.TypeOf(body)
			if line, err := convert(t, in).encode(maxMessage); err != nil || len(line) > maxMessage || !json.Valid(line) {
				t.Errorf("%s: got %s, %v", kind, line, err)
			}
		}
	})
}
