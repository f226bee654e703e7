package ocsf

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

var tenant, signer, subject = nhi.ID{1}, nhi.ID{2}, nhi.ID{3}

// awkward is text that would break a line, a frame, a terminal or a JSON string if it were not escaped.
const awkward = "a\n57 <13>1 - - - - - - b\r\x00\x1b[2J\x7f\u0085\u2028\u202e\"}\\ é 🙂"

// entry returns an accepted entry. A body of nil leaves out the payload.
func entry(t testing.TB, index uint64, kind string, body any, edit func(*verify.Leaf)) Entry {
	t.Helper()
	leaf := &verify.Leaf{
		V: 1, Cell: 1, Slot: 1, Index: index, Time: 1_800_000_000_123_456_789, Quality: verify.Quality{Code: verify.QualitySingle}, Kind: kind,
		Agent: signer, Link: nhi.LinkID{4}, ID: [16]byte{5}, Payload: nhi.Digest{6}, Signature: nhi.Digest{7},
		Outcome: verify.Outcome{Code: verify.OutcomeAccepted},
	}
	if edit != nil {
		edit(leaf)
	}
	in := Entry{Tenant: tenant, View: map[string]any{"index": index}, BodyType: reflect.TypeOf(body)}
	var err error
	if in.Leaf, err = leaf.Encode(); err != nil {
		t.Fatal(err)
	}
	if body != nil {
		signed := &nhi.Event{V: 1, LedgerID: nhi.Digest{8}, Tenant: tenant, Agent: signer, ID: leaf.ID, Kind: kind, ClientTime: leaf.Time, Body: canon.MustMarshal(body)}
		if in.Payload, err = signed.Encode(); err != nil {
			t.Fatal(err)
		}
	}
	return in
}

func convert(t testing.TB, in Entry) *Event {
	t.Helper()
	e, err := New(in)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func usage(t testing.TB, index uint64) *Event { return withText(t, index, awkward) }

func withText(t testing.TB, index uint64, text string) *Event {
	return convert(t, entry(t, index, "usage", registry.StatusBody{Reason: text}, nil))
}

type sample struct {
	name          string
	entry         Entry
	typ, severity int
}

// samples has an entry for every class, activity and severity.
func samples(t *testing.T) []sample {
	status := registry.StatusBody{ID: subject}
	outcome := func(code verify.OutcomeCode) func(*verify.Leaf) {
		return func(l *verify.Leaf) { l.Outcome.Code = code }
	}
	system := entry(t, 1<<40, ledger.KindVoid, nil, func(l *verify.Leaf) {
		l.Agent, l.Link, l.ID, l.Signature = nhi.ID{}, nhi.LinkID{}, [16]byte{}, nhi.Digest{}
		l.Cause = &verify.Cause{Kind: 1, Index: 1}
	})
	system.Tenant = nhi.ID{}
	return []sample{
		{"usage", entry(t, 0, "usage", nil, nil), 600399, 1},
		{"refused", entry(t, 1, "quota.reserve", nil, outcome(verify.OutcomeQuotaExhausted)), 600301, 2},
		{"flagged", entry(t, 1, "usage", nil, outcome(verify.OutcomeAcceptedFlagged)), 600399, 3},
		{"update", entry(t, 1, "quota.set", nil, nil), 600303, 1},
		{"delete", entry(t, 1, "token.revoke", nil, nil), 600304, 1},
		{"system", system, 600399, 4},
		{"approve", entry(t, 1, oversight.Decide, oversight.DecideBody{Ballots: []oversight.Ballot{}, Choice: oversight.Approve}, nil), 600399, 1},
		{"break glass", entry(t, 1, oversight.Decide, oversight.DecideBody{Ballots: []oversight.Ballot{}, Choice: oversight.BreakGlass}, nil), 600399, 4},
		{"register", entry(t, 1, registry.KindRegister, registry.RegisterBody{ID: subject, Public: []byte{1}, Possession: []byte{1}}, nil), 300101, 1},
		{"register without a payload", entry(t, 1, registry.KindRegister, nil, nil), 600301, 1},
		{"rotate", entry(t, 1, registry.KindRotate, registry.RotateBody{ID: subject, Public: []byte{1}, Possession: []byte{1}}, nil), 300199, 1},
		{"resume", entry(t, 1, registry.KindResume, status, nil), 300102, 1},
		{"suspend", entry(t, 1, registry.KindSuspend, status, nil), 300105, 1},
		{"revoke", entry(t, 1, registry.KindRevoke, status, nil), 300106, 1},
		{"revoke a key", entry(t, 1, registry.KindRevoke, registry.StatusBody{ID: subject, Key: nhi.Digest{1}}, nil), 300199, 1},
		{"deny", entry(t, 1, oversight.Decide, oversight.DecideBody{Ballots: []oversight.Ballot{}, Choice: oversight.Deny}, nil), 600399, 2},
		{"assign roles", entry(t, 1, ledger.KindRoleSet, ledger.RoleSetBody{ID: subject, Roles: []roles.Role{roles.Billing}}, nil), 300501, 1},
		{"remove roles", entry(t, 1, ledger.KindRoleSet, ledger.RoleSetBody{ID: subject, Roles: []roles.Role{}}, nil), 300502, 1},
	}
}

func TestMapping(t *testing.T) {
	for _, s := range samples(t) {
		e := convert(t, s.entry)
		if e.TypeUID != s.typ || e.SeverityID != s.severity || e.Time != 1_800_000_000_123 || (e.StatusID == 2) != (s.name == "refused") {
			t.Errorf("%s: got %+v, want type %d and severity %d", s.name, e, s.typ, s.severity)
		}
		if e.CategoryUID == 3 && (e.User.UID != subject.String() || e.Actor.User.UID != signer.String()) {
			t.Errorf("%s: got user %v and actor %v", s.name, e.User, e.Actor.User)
		}
	}
	if a, b := usage(t, 1), usage(t, 2); a.Metadata.UID == b.Metadata.UID {
		t.Error("two entries have the same uid")
	}
}

func TestRefusedSpareIsInformational(t *testing.T) {
	for spare, want := range map[uint16]enum{0: low, 1: informational} {
		b := meter.CallReserveBody{Deployment: "main", Model: "large", DataClass: 1, Book: nhi.Digest{1}, Currency: "USD", Timeout: 1e9, Spare: spare}
		e := convert(t, entry(t, 1, meter.CallReserve, b, func(l *verify.Leaf) {
			l.Outcome.Code, l.Assurance, l.Token = verify.OutcomeDenied, verify.AssuranceGateway, nhi.Digest{1}
		}))
		if e.Severity != want.name || strings.Contains(e.Message, "spare") != (spare > 0) {
			t.Errorf("spare %d: got %s and %q, want %s", spare, e.Severity, e.Message, want.name)
		}
	}
}

func TestTextStaysText(t *testing.T) {
	line, err := usage(t, 1).encode(0)
	if err != nil || bytes.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' }) || !bytes.HasPrefix(line, []byte(linePrefix)) {
		t.Fatalf("got %q, %v; want printable ASCII", line, err)
	}
	var e struct {
		Unmapped struct{ Body struct{ Reason string } }
	}
	if err := json.Unmarshal(line, &e); err != nil || e.Unmapped.Body.Reason != awkward {
		t.Errorf("got %q, %v; want %q", e.Unmapped.Body.Reason, err, awkward)
	}
}

// large returns an event whose body does not fit into a syslog message.
func large(t *testing.T, index uint64) *Event {
	return withText(t, index, strings.Repeat("é", 2000))
}

func TestLargeEventLosesOnlyItsBody(t *testing.T) {
	line, err := large(t, 7).encode(maxMessage)
	index, ok := indexOf(append(line, '\n'), tenant.String())
	if err != nil || !ok || index != 7 || len(line) > maxMessage || !bytes.Contains(line, []byte(`"is_truncated":true`)) {
		t.Errorf("got %s, %v", line, err)
	}
}
