package audit

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

const (
	eventBody       = 12 // key of an event
	bodyActor       = 20 // key of a body that a node signed for a person
	actionArguments = 6  // key of an action
	maxDetailsBytes = 1024
	maxPolicyBytes  = 4096 // the details of a policy
	timeLayout      = "2006-01-02T15:04:05.000000000Z"
	unknown         = "unknown"
)

// entry is one leaf of the log. It is valid only while it is being visited.
type entry struct {
	*verify.Leaf
	raw, payload []byte
	people       *people
	owners       *owners // nil before format v3
	v1, v4       bool    // the format being derived
	release05    bool    // derive what release 0.5 does
	outside      bool    // the period

	decoded *value
	built   *row
}

func (e *entry) accepted() bool       { return e.Outcome.Code.Accepted() }
func (e *entry) system() bool         { return e.Cause != nil }
func (e *entry) v3() bool             { return e.owners != nil }
func (e *entry) payloadMissing() bool { return e.payload == nil && e.Payload != nhi.Digest{} }

// is reports whether the entry has one of the kinds. A kind that ends in * is a prefix.
func (e *entry) is(kinds ...string) bool {
	for _, kind := range kinds {
		if matchKind(kind, e.Kind) {
			return true
		}
	}
	return false
}

func (e *entry) body() value {
	if e.decoded == nil {
		v := decode(e.payload)
		if !e.system() {
			v = v.at(eventBody)
		}
		e.decoded = &v
	}
	return *e.decoded
}

// accountable returns the person for whom a node signed, the root of the entry's delegation chain,
// or else the signer. It is zero for the ledger's own entries outside any delegation.
func (e *entry) accountable() (id nhi.ID, known bool) {
	if e.accepted() && e.is("approval.decide", "approval.comment", "approval.review", "approval.standing*",
		"oversight.stop", "approver.enroll", "approver.passkey.revoke", "approver.away", "approver.confirm") {
		if e.payloadMissing() {
			return id, false
		}
		// Any signer can name a person, but only a node can add an assurance. Format v1 ignores that.
		by := e.body().at(bodyActor)
		if person := by.at(1).id(); !person.IsZero() && (by.at(2).uint() != 0 || e.v1) {
			return person, true
		}
	}
	if e.accepted() && e.is("budget.request") {
		return e.body().at(1).id(), !e.payloadMissing()
	}
	if e.Link.IsZero() {
		return e.Agent, true
	}
	// A refused event can name another agent's delegation.
	if link, ok := e.people.links[e.Link]; ok && (e.accepted() || link.subject == e.Agent) {
		return link.root, true
	}
	return id, false
}

// row is an entry as the CSV files and pages show it.
type row struct {
	Time                         string
	Index                        uint64
	Kind                         string
	Actor, ActorName             string
	Accountable, AccountableName string
	Account, Outcome, Amounts    string
	TimeQuality, LeafHash        string
	Details                      string
	OtherNames                   string         // of the IDs in the other columns
	Request                      *requestResult // only in the approvals list
	Call                         *callResult    // only in the lists of model calls
	SystemLog                    bool           // the tenant's log has no entry for it
}

// The columns that can contain users' text, and so commas, follow the fixed ones for the sake of
// simple tools.
var columns = []string{
	"time", "index", "kind", "actor", "accountable", "account", "ledger_outcome", "time_quality", "leaf_hash",
	"amounts", "details", "other_names_unproved", "actor_name_unproved", "accountable_name_unproved",
}

// fixedColumns is the number of columns up to leaf_hash.
const fixedColumns = 9

func (l *list) columns() []string {
	if l.name == listApprovals {
		return slices.Concat(columns[:fixedColumns], requestColumns, columns[fixedColumns:], l.extra)
	}
	return slices.Concat(columns, l.extra)
}

func (r *row) cells() []string {
	cells := []string{
		r.Time, strconv.FormatUint(r.Index, 10), r.Kind, r.Actor, r.Accountable, r.Account, r.Outcome, r.TimeQuality, r.LeafHash,
		r.Amounts, r.Details, r.OtherNames, r.ActorName, r.AccountableName,
	}
	switch {
	case r.SystemLog:
		cells[1] = ""
	case r.Request != nil:
		return append(slices.Insert(cells, fixedColumns, r.Request.cells()...), r.Request.History.cells()...)
	case r.Call != nil:
		return append(cells, r.Call.cells()...)
	}
	return cells
}

// noted returns a copy of the row whose details start with a note.
func (r *row) noted(format string, args ...any) *row {
	c := *r
	c.Details = strings.TrimSuffix(fmt.Sprintf(format, args...)+" | "+r.Details, " | ")
	return &c
}

// row returns the entry's row, which stays valid after the visit.
func (e *entry) row() *row {
	if e.built != nil {
		return e.built
	}
	hash := verify.LeafHash(e.raw)
	r := &row{
		Time: entryTime(e.Time), Index: e.Index, Kind: visible(e.Kind),
		Actor: idText(e.Agent), ActorName: e.people.names[e.Agent], Accountable: unknown, Account: idText(e.Account),
		Outcome: e.Outcome.Code.String(), Amounts: e.amounts(), Details: e.details(),
		TimeQuality: e.Quality.Code.String(), LeafHash: hex.EncodeToString(hash[:]),
	}
	if id, known := e.accountable(); known {
		r.Accountable, r.AccountableName = idText(id), e.people.names[id]
	}
	r.OtherNames = e.people.namesIn(r.Account, r.Details)
	e.built = r
	return r
}

func (e *entry) amounts() string {
	sign := "="
	if e.Reverses != nil {
		sign = "=-"
	}
	parts := make([]string, len(e.Quantities))
	for i, q := range e.Quantities {
		parts[i] = q.Meter + sign + strconv.FormatUint(q.N, 10)
	}
	return strings.Join(parts, " ")
}

func (e *entry) details() string {
	if e.payloadMissing() {
		return "payload missing"
	}
	var parts []string
	if index, ok := nhi.ConfirmationIndex(e.Token); ok {
		parts = append(parts, fmt.Sprintf("confirmed with a passkey in entry: %d", index))
	}
	fields, limit := detailFields[e.Kind], maxDetailsBytes
	if old, differs := detailFields05[e.Kind]; differs && e.release05 {
		fields = old
	}
	if newer, ok := findNewerKind(e.Kind); ok && e.v4 {
		fields = newer.fields
	}
	if e.Kind == "approval.request" && !e.v1 && e.body().at(1, actionArguments).v != nil {
		fields = erasableFields
	}
	if e.ofOwner() {
		if parts = append(parts, "left to the agent's owner, not a second person"); e.Kind == "approval.standing" {
			fields = alwaysFields
		}
	}
	if !e.accepted() {
		fields = slices.Concat(requestedFields[e.Kind], fields)
	}
	if e.v3() {
		fields = slices.Concat(fields, spareFields[e.Kind])
	}
	if e.Kind == "policy.publish" {
		limit = maxPolicyBytes
	}
	for _, f := range fields {
		if s := f.format(e.body().at(f.key)); s != "" {
			parts = append(parts, f.label+": "+s)
		}
	}
	return truncate(visible(strings.Join(parts, " | ")), limit)
}

func idText(id nhi.ID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// visible escapes the characters that could hide or reorder text. The ranges are spelled out
// because Unicode's tables change between Go releases.
func visible(s string) string {
	hidden := func(r rune) bool {
		return r < 0x20 || r >= 0x7f && r <= 0x9f || r == 0x61c || r >= 0x200b && r <= 0x200f ||
			r >= 0x2028 && r <= 0x202e || r >= 0x2060 && r <= 0x206f || r == 0xfeff
	}
	if s = strings.ToValidUTF8(s, "\ufffd"); !strings.ContainsFunc(s, hidden) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if hidden(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit] + "…"
}
