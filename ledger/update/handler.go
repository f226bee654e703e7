package update

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// tableUpdates holds all rows of this package. A key starts with one of the prefixes below.
const tableUpdates ledger.Table = 0x90

const (
	prefixNewest   = 'n' // → Accepted
	prefixApprover = 'a' // admin ID → Enrolled
	prefixRelease  = 'r' // manifest digest, replaced key ID → pendingVote
	prefixEnroll   = 'e' // key ID → pendingVote
)

func rowKey(prefix byte, id []byte) []byte { return append([]byte{prefix}, id...) }

// Kinds returns the event kinds of this package.
func Kinds() []ledger.Kind {
	kind := func(name string, check func(*nhi.Event) error) ledger.Kind {
		return ledger.Kind{Name: name, Since: level.Updates, Handler: handler{}, InApply: true, System: true, Check: check}
	}
	return []ledger.Kind{kind(KindAccept, checkBody[AcceptBody]), kind(KindEnroll, checkBody[EnrollBody])}
}

func checkBody[B any](ev *nhi.Event) error { return canon.Unmarshal(ev.Body, new(B)) }

type handler struct{}

func (handler) Name() string           { return "update" }
func (handler) Tables() []ledger.Table { return []ledger.Table{tableUpdates} }

// Expire is never called: a vote's age is checked when the next vote arrives.
func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if ev.Signer == nil || !isApprover(v, ev.Signer) {
		return refuse(verify.OutcomeUnauthorized, Refusal{Reason: ReasonNotApprover})
	}
	if ev.Kind == KindEnroll {
		return enroll(v, ev, at)
	}
	return accept(v, ev, at)
}

func refuse(outcome verify.OutcomeCode, why Refusal) ledger.Decision {
	return ledger.Decision{Outcome: outcome, Detail: canon.MustMarshal(why)}
}

func accept(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	var b AcceptBody
	if canon.Unmarshal(ev.Body, &b) != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	m, err := b.Release.Open()
	switch {
	case errors.Is(err, ErrSignature):
		return ledger.Decision{Outcome: verify.OutcomeBadSignature}
	case err != nil:
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	case m.Level < v.Active():
		return refuse(verify.OutcomeConflict, Refusal{Reason: ReasonLevel, Level: v.Active()})
	}
	var pinned, replaced nhi.KeyID
	if newest, ok := rows.Get[Accepted](v, tableUpdates, rowKey(prefixNewest, nil)); ok {
		if CompareVersions(m.Version, newest.Version) <= 0 {
			return refuse(verify.OutcomeConflict, Refusal{Reason: ReasonNotNewer, Version: newest.Version})
		}
		if pinned = newest.ReleaseKey; pinned != m.ReleaseKey {
			replaced = pinned
		}
	}
	if b.ReplacesKey != replaced {
		return refuse(verify.OutcomeConflict, Refusal{Reason: ReasonReleaseKey, Key: pinned})
	}
	// As for identities, a key that is in use outlasts the ban on new keys of its suite.
	minSuite := func(class registry.ObjectClass) nhi.Suite {
		return registry.MinSuite(ledger.RegistryView(v), class, v.NextIndex())
	}
	if b.Release.Suite < minSuite(registry.ClassEvent) || pinned != m.ReleaseKey && b.Release.Suite < minSuite(registry.ClassKey) {
		return refuse(verify.OutcomeWeakSuite, Refusal{Reason: ReasonWeakSuite})
	}
	digest := b.Release.Digest()
	// Votes count together only if they agree on the key that they replace.
	ballot := append(rowKey(prefixRelease, digest[:]), replaced[:]...)
	return vote(v, ballot, ev, at, func(approvers []nhi.ID) ledger.Decision {
		return record(KindAccepted, rowKey(prefixNewest, nil), Accepted{m.Version, digest, m.ReleaseKey, approvers}, approvers)
	})
}

func enroll(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	var b EnrollBody
	if canon.Unmarshal(ev.Body, &b) != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	admin, err := registry.ResolveIdentity(ledger.RegistryView(v), b.Admin, v.NextIndex())
	switch {
	case err != nil || admin.Type != registry.Admin || admin.Status != registry.Active:
		return refuse(verify.OutcomeNotFound, Refusal{Reason: ReasonNotAdmin})
	case admin.Key != b.Key:
		return refuse(verify.OutcomeConflict, Refusal{Reason: ReasonAdminKey})
	case hasApprovedKey(v, admin):
		return refuse(verify.OutcomeExists, Refusal{Reason: ReasonEnrolled})
	}
	complete := func(approvers []nhi.ID) ledger.Decision {
		return record(KindEnrolled, rowKey(prefixApprover, b.Admin[:]), Enrolled{b.Admin, b.Key, approvers}, approvers)
	}
	if hasSoleFounder(v) {
		return complete([]nhi.ID{ev.Signer.ID})
	}
	return vote(v, rowKey(prefixEnroll, b.Key[:]), ev, at, complete)
}

// record stores the result of a ballot as a row and as a system leaf.
func record(kind string, key []byte, result any, approvers []nhi.ID) ledger.Decision {
	encoded := canon.MustMarshal(result)
	return ledger.Decision{
		Detail: canon.MustMarshal(Tally{Approvers: approvers, Complete: true}),
		Writes: []ledger.Write{{Table: tableUpdates, Key: key, Value: encoded}},
		Leaves: []ledger.SystemLeaf{{Kind: kind, Body: encoded}},
	}
}
