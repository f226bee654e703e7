package approval

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// record is a decoded Entry. Fetch and Verify share its methods, so they agree on what belongs in
// a file.
type record struct {
	Entry
	*verify.Leaf
	proof *verify.EventProof
	body  any
	chain []nhi.ID // the delegation chain from its root to the leaf's agent

	linked  bool // the leaf is another request, which only shows that an erasure covers this one
	used    bool // by a step of Verify
	reopens bool // the leaf is a restore that reopened the request
}

// decodeRecord checks an entry's body and detail against the leaf. It does not verify the proof.
func decodeRecord(e Entry) (r *record, err error) {
	r = &record{Entry: e}
	if r.proof, r.Leaf, err = container.DecodeProof(e.Proof); err != nil {
		return nil, err
	}
	event, err := container.CheckEntry(r.proof, r.Leaf, e.Body, e.Detail)
	if err != nil {
		return nil, err
	}
	body := e.Body
	if event != nil {
		body = event.Body
	}
	if r.body, err = decodeBody(r.Kind, body); err != nil {
		return nil, container.Uninterpreted(fmt.Errorf("%s: %w", r, err))
	}
	if err := r.checkKnown(); err != nil {
		return nil, container.Uninterpreted(fmt.Errorf("%s: %w", r, err))
	}
	r.chain = []nhi.ID{r.Agent}
	if b, ok := r.body.(*kind.BudgetRequestBody); ok {
		r.chain[0] = b.Human
	}
	for _, raw := range r.proof.Links {
		link, err := registry.DecodeLink(raw)
		if err != nil {
			return nil, container.Uninterpreted(fmt.Errorf("%s: %w", r, err))
		}
		r.chain = slices.Insert(r.chain, 0, link.Issuer)
	}
	return r, nil
}

func unmarshal[T any](raw []byte) (*T, error) {
	v := new(T)
	return v, canon.Unmarshal(raw, v)
}

func decodeBody(kindName string, raw []byte) (any, error) {
	switch kindName {
	case kind.Publish:
		return kind.DecodePublishBody(raw)
	case kind.Request:
		return kind.DecodeRequestBody(raw)
	case kind.Vote:
		b, err := kind.DecodeVoteBody(raw)
		if err != nil {
			return nil, err
		}
		ballot := kind.Ballot{Request: b.Request, ActionDigest: b.ActionDigest, RequestDigest: b.RequestDigest}
		return &kind.DecideBody{Ballots: []kind.Ballot{ballot}, Choice: b.Choice, Reason: b.Reason}, nil
	case kind.Withdraw:
		b, err := kind.DecodeRefBody(raw)
		if err != nil {
			return nil, err
		}
		return &kind.DecideBody{Ballots: []kind.Ballot{{Request: b.Request}}, Choice: kind.Retract}, nil
	case kind.Cancel:
		return kind.DecodeRefBody(raw)
	case kind.Claim:
		return kind.DecodeClaimBody(raw)
	case kind.Report:
		return kind.DecodeReportBody(raw)
	case kind.Granted:
		return kind.DecodeGrant(raw)
	case kind.Denied, kind.Escalated, kind.Expired, kind.Lapsed, kind.Unknown, kind.Closed:
		return kind.DecodeResolution(raw)
	case kind.Causes:
		return unmarshal[kind.CausesBody](raw)
	case access.SubAgent:
		return unmarshal[access.SubAgentBody](raw)
	case access.Job:
		return unmarshal[access.JobBody](raw)
	case ledgerbody.KindSent:
		return unmarshal[ledgerbody.SentBody](raw)
	case ledgerbody.KindTenantRestored:
		return unmarshal[ledgerbody.Restore](raw)
	case ledgerbody.KindPruned:
		return unmarshal[ledgerbody.PrunedBody](raw)
	case registry.KindRegister:
		return unmarshal[registry.RegisterBody](raw)
	case access.Person, access.Agent:
		return access.Decode(kindName, raw)
	case access.SCIMUser, access.SCIMMember:
		return access.DecodeSCIM(kindName, raw)
	case registry.KindErase:
		return unmarshal[registry.EraseBody](raw)
	case ledgerbody.KindEraseSubject:
		return unmarshal[ledgerbody.EraseSubjectBody](raw)
	case ledgerbody.KindErasedLeaves:
		return unmarshal[ledgerbody.ErasedLeavesBody](raw)
	case ledgerbody.KindRetentionSet:
		return unmarshal[ledgerbody.RetentionBody](raw)
	case ledgerbody.KindEraseTenant:
		return unmarshal[ledgerbody.EraseTenantBody](raw)
	}
	return kind.DecodeBody(kindName, raw)
}

func (r *record) String() string { return fmt.Sprintf("leaf %d (%s)", r.Index, r.Kind) }

// isAbout reports whether a decoded body names a request.
func isAbout(body any, request uint64) bool {
	switch b := body.(type) {
	case *kind.DecideBody:
		return ballotIndex(b, request) >= 0
	case *kind.CommentBody:
		return b.Request == request
	case *kind.ReviewBody:
		return b.Request == request
	case *kind.RefBody:
		return b.Request == request
	case *kind.ClaimBody:
		return b.Request == request
	case *kind.ReportBody:
		return b.Request == request
	case *kind.Grant:
		return b.Request == request
	case *kind.Resolution:
		return b.Request == request
	case *kind.CausesBody:
		return b.Request == request
	}
	return false
}

func ballotIndex(b *kind.DecideBody, request uint64) int {
	return slices.IndexFunc(b.Ballots, func(b kind.Ballot) bool { return b.Request == request })
}

// actorOf returns who is behind an accepted event. The assurance is 0 for a token or a delegate.
func actorOf(body any, agent nhi.ID, ownKey bool) (nhi.ID, kind.Assurance) {
	if act, ok := body.(kind.Act); ok && act.Actor().Assurance != 0 {
		return act.Actor().Human, act.Actor().Assurance
	}
	if ownKey {
		return agent, kind.AssuranceKey
	}
	return agent, 0
}

func (r *record) actor() (nhi.ID, kind.Assurance) {
	return actorOf(r.body, r.Agent, r.Assurance == verify.AssuranceSelf && r.Link.IsZero())
}

// passkeyAct returns the event's body if it has a passkey assertion, or else nil.
func (r *record) passkeyAct() kind.Act {
	if act, ok := r.body.(kind.Act); ok && act.Actor().Assurance == kind.AssurancePasskey {
		return act
	}
	return nil
}

// enrolls reports whether a decoded body enrolls the passkey that an actor used.
func enrolls(body any, by *kind.Actor) bool {
	b, ok := body.(*kind.EnrollBody)
	return ok && b.Human == by.Human && bytes.Equal(b.Passkey.ID, by.Assertion.CredentialID)
}

// registers returns the identity that a leaf registers. A sign-in can also update a person whom an
// earlier leaf registered.
func (r *record) registers() (id nhi.ID, typ registry.Type, ok bool) {
	switch b := r.body.(type) {
	case *registry.RegisterBody:
		return b.ID, b.Type, true
	case *access.PersonBody:
		return b.Human, registry.Human, true
	case *access.SCIMUserBody:
		return b.Human, registry.Human, b.Create
	case *access.AgentBody:
		return b.Agent, registry.Agent, true
	case *access.SubAgentBody:
		return b.Agent, registry.Agent, b.Token == nhi.Digest{}
	}
	return id, 0, false
}

// fromProvider reports whether a node recorded the leaf from an identity provider's claims.
func (r *record) fromProvider() bool {
	return r.Kind == kind.Session || r.Kind == access.Person || r.Kind == access.Agent || r.Kind == access.SCIMUser || r.Kind == access.SCIMMember
}

// identities returns those whose registrations must accompany the leaf.
func (r *record) identities() []nhi.ID {
	actor, _ := r.actor()
	switch b := r.body.(type) {
	case *kind.RequestBody:
		if !r.linked {
			return r.chain
		}
	case *kind.BudgetRequestBody:
		return r.chain
	case *kind.CausesBody:
		var people []nhi.ID
		for _, c := range b.Causes {
			people = append(people, c.Human)
		}
		return slices.DeleteFunc(people, nhi.ID.IsZero)
	case *kind.AwayBody:
		return []nhi.ID{actor, b.Human}
	case *kind.JoinBody:
		return []nhi.ID{actor, b.Human, b.Other}
	case *kind.PublishBody, *kind.DecideBody, *kind.StandingBody, *kind.CommentBody, *kind.ReviewBody, *kind.RefBody, *kind.TeamBody:
		return []nhi.ID{actor}
	}
	return nil
}

// texts returns the digests of the addenda that must accompany the leaf. They never include a
// checkpoint or contact details.
func (r *record) texts() (digests []nhi.Digest) {
	switch b := r.body.(type) {
	case *kind.RequestBody:
		if !r.linked {
			digests = []nhi.Digest{b.Reasoning, b.Memory}
		}
	case *kind.BudgetRequestBody:
		digests = []nhi.Digest{b.Reason}
	case *kind.DecideBody:
		digests = []nhi.Digest{b.Reason}
	case *kind.CommentBody:
		digests = []nhi.Digest{b.Text}
	case *kind.ReviewBody:
		digests = []nhi.Digest{b.Note}
	case *access.JobBody:
		digests = []nhi.Digest{b.Claims}
	}
	return slices.DeleteFunc(digests, func(d nhi.Digest) bool { return d == nhi.Digest{} })
}

// discloses reports whether an addendum belongs in the leaf's entry.
func (r *record) discloses(a nhi.Addendum) bool {
	digest := nhi.AddendumDigest(a)
	if _, _, named := r.registers(); named {
		name, _ := nameIn(a)
		return name != "" && slices.Contains(r.Leaf.Addenda, digest)
	}
	return slices.Contains(r.texts(), digest) || digest == r.arguments()
}

// nameIn returns the name in a registration's addendum, and whether that is all it has. A digest covers
// the whole addendum, so the name of a person whom an identity provider created may have to come with
// the provider's data. With any other personal data, the name is "".
func nameIn(a nhi.Addendum) (name string, alone bool) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(a.Data, &fields) != nil || json.Unmarshal(fields["name"], &name) != nil {
		return "", false
	}
	for field := range fields {
		if field != "name" && field != "sign_in_email" && field != "scim" {
			return "", false
		}
	}
	return name, len(fields) == 1
}

// hasProviderData reports whether the entry discloses a name together with the provider's data.
func (r *record) hasProviderData() bool {
	_, _, named := r.registers()
	return named && slices.ContainsFunc(r.Entry.Addenda, func(a nhi.Addendum) bool {
		_, alone := nameIn(a)
		return !alone
	})
}

// prunesReport reports whether a decoded body prunes the delivery reports of a range with an index.
func prunesReport(body any, index uint64) bool {
	b, ok := body.(*ledgerbody.PrunedBody)
	return ok && b.Class == ledgerbody.RetainActivity && b.From <= index && index < b.To
}

// erases reports whether the leaf orders or records the erasure of another leaf's addenda.
func (r *record) erases(other *record) bool {
	switch b := r.body.(type) {
	case *registry.EraseBody:
		return b.Index == other.Index
	case *ledgerbody.EraseSubjectBody:
		return r.Index > other.Index && (b.Subject == other.chain[0] || bytes.Contains(other.proof.Payload, b.Subject[:]))
	case *ledgerbody.ErasedLeavesBody:
		return slices.Contains(b.Indices, other.Index)
	case *ledgerbody.RetentionBody:
		return other.allowed() && expiresArguments(b)
	}
	return r.Kind == ledgerbody.KindEraseTenant
}
