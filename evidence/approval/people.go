package approval

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// identity is a proven registration.
type identity struct {
	Identity
	human bool
}

// erased reports whether the file proves that a leaf's addenda were erased.
func (v *verifier) erased(r *record) bool {
	direct := v.erasedDirectly(r)
	return r.erasesWithRequest() && v.erasedWithRequest() || direct
}

// erasedDirectly reports whether an erasure in the file covers the leaf itself.
func (v *verifier) erasedDirectly(r *record) (found bool) {
	for _, erasure := range v.records {
		if erasure.erases(r) {
			erasure.used, found = true, true
		}
	}
	return found
}

// text returns an addendum that checkTexts has verified, or nil for the zero digest.
func (v *verifier) text(r *record, digest nhi.Digest) *Text {
	if digest == (nhi.Digest{}) {
		return nil
	}
	if data, ok := r.addendum(digest); ok {
		return &Text{Text: strings.ToValidUTF8(string(data), "\uFFFD")}
	}
	if r.MaskedReason != nil && digest == r.reason() {
		return &Text{Text: strings.ToValidUTF8(string(r.MaskedReason), "\uFFFD"), Masked: true}
	}
	if v.erased(r) {
		return &Text{Erased: true}
	}
	return &Text{Lost: true}
}

func (v *verifier) checkTexts() (string, error) {
	present, erased, lost := 0, 0, 0
	for _, r := range v.records {
		if err := r.checkMasked(); err != nil {
			return "", err
		}
		for _, a := range r.Entry.Addenda {
			if !r.discloses(a) {
				return "", fmt.Errorf("a text or name of %s does not match its digest", r)
			}
		}
		for _, digest := range r.texts() {
			switch text := v.text(r, digest); {
			case text.Erased:
				erased++
			case text.Masked:
			case !text.Lost:
				present++
			case v.lost(r):
				lost++
			default:
				return "", fmt.Errorf("a text of %s is missing, and no leaf shows that it was erased", r)
			}
		}
	}
	detail := fmt.Sprintf("reasons and comments: %d match their digests, %d erased", present, erased)
	if lost > 0 {
		detail += fmt.Sprintf(", %d missing since a restore", lost)
		v.textsLost = true
	}
	return detail, nil
}

func (v *verifier) checkIdentities() (string, error) {
	registrations := map[nhi.ID]*record{}
	for _, r := range v.records {
		if id, _, ok := r.registers(); ok && registrations[id] == nil {
			registrations[id] = r
		}
	}
	if v.file.ProviderData != slices.ContainsFunc(v.records, (*record).hasProviderData) {
		return "", errors.New("the file misstates whether its names come with the identity provider's data")
	}
	v.identities = map[nhi.ID]*identity{}
	for _, r := range v.records {
		for _, id := range r.identities() {
			registration := registrations[id]
			if registration == nil {
				return "", fmt.Errorf("the file lacks the registration of %s, whom %s names", id, r)
			}
			registration.used = true
			_, typ, _ := registration.registers()
			who := &identity{Identity: Identity{ID: id.String(), Type: typ.String()}, human: typ == registry.Human}
			switch {
			case len(registration.Entry.Addenda) > 0:
				who.Name, _ = nameIn(registration.Entry.Addenda[0])
			case len(registration.Leaf.Addenda) == 0:
			case v.erased(registration):
				who.NameState = "erased"
			default:
				who.NameState = "withheld"
			}
			v.identities[id] = who
		}
	}
	return fmt.Sprintf("%d identities and their names match their registrations", len(v.identities)), nil
}

// act returns who is behind a leaf whose actor is among its identities.
func (v *verifier) act(r *record) Act {
	id, assurance := r.actor()
	a := Act{Index: r.Index, Time: formatTime(r.Time), By: v.identities[id].Identity, Passkey: v.passkeys[r.Index]}
	a.Assurance = assuranceName(assurance, r.Assurance == verify.AssuranceGateway)
	if index, ok := nhi.ConfirmationIndex(r.Token); ok {
		a.Assurance, a.ConfirmedBy = assuranceConfirmed, index
	}
	return a
}

// checkPasskeys verifies every assertion against its enrollment, and every enrollment against what
// authorized it. A later revocation does not affect them.
func (v *verifier) checkPasskeys() (string, error) {
	v.passkeys = map[uint64]*Passkey{}
	enrollments := map[uint64]*Passkey{}
	for i, r := range v.records {
		act := r.passkeyAct()
		if b, ok := r.body.(*kind.EnrollBody); ok {
			passkey, err := v.checkEnrollment(r, b)
			if err != nil {
				return "", err
			}
			if enrollments[r.Index] = passkey; passkey.AddedWith == 0 {
				continue
			}
		}
		if act == nil {
			continue
		}
		var enrollment *record
		for _, earlier := range v.records[:i] {
			if enrolls(earlier.body, act.Actor()) {
				enrollment, earlier.used = earlier, true
			}
		}
		if enrollment == nil {
			return "", fmt.Errorf("the file lacks the enrollment of the passkey that signed %s", r)
		}
		credential := &enrollment.body.(*kind.EnrollBody).Passkey
		if err := credential.VerifyAnyForm(kind.Challenge(r.proof.LedgerID, r.proof.Tenant, act), &act.Actor().Assertion); err != nil {
			return "", fmt.Errorf("the passkey assertion of %s is invalid: %w", r, err)
		}
		if r.Time >= act.Actor().NotAfter {
			return "", fmt.Errorf("the passkey assertion of %s had expired", r)
		}
		v.passkeys[r.Index] = enrollments[enrollment.Index]
	}
	return fmt.Sprintf("assertions verified against their enrollments: %d", len(v.passkeys)), nil
}

// checkEnrollment checks an enrollment's invitation. The caller checks an earlier passkey's assertion.
func (v *verifier) checkEnrollment(r *record, b *kind.EnrollBody) (*Passkey, error) {
	enrolled, err := unmarshal[ledgerbody.Enrolled](r.Detail)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}
	switch invitation := v.leaf(enrolled.Invitation, kind.Invite); {
	case enrolled.Passkey != 0:
		if r.passkeyAct() == nil || b.By.Human != b.Human {
			return nil, fmt.Errorf("%s is not signed with an earlier passkey of the same person", r)
		}
	case enrolled.Invitation == 0 && v.report.Test:
	case invitation == nil:
		return nil, fmt.Errorf("the file lacks the invitation of %s", r)
	default:
		invite := invitation.body.(*kind.InviteBody)
		if invite.Human != b.Human || invite.Secret != sha256.Sum256(b.Invitation) || r.Time >= invitation.Time+invite.Duration {
			return nil, fmt.Errorf("%s does not match its invitation", r)
		}
		invitation.used = true
	}
	return &Passkey{Enrollment: r.Index, Enrolled: formatTime(r.Time), Origin: b.Passkey.Origin, Invitation: enrolled.Invitation, AddedWith: enrolled.Passkey}, nil
}

// checkEligibility finds, in the published policy and the directory's events, why each chain asked
// each voter.
func (v *verifier) checkEligibility() (string, error) {
	for _, one := range v.votes {
		if one.human != v.owner && slices.Contains(v.request.chain, one.human) || !v.identities[one.human].human {
			return "", fmt.Errorf("the voter of %s is in the requester's delegation chain or is not a human", one.record)
		}
		if v.barredAsCause(one) {
			return "", fmt.Errorf("the voter of %s caused the request", one.record)
		}
		emergency := one.choice == kind.BreakGlass
		for _, c := range v.chains {
			var bases []Basis
			for step := range c.Steps {
				if kind.HasID(c.Steps[step].Eligible, one.human) {
					bases = append(bases, v.bases(c, step, one.human)...)
				}
			}
			admitted := v.admit(c, one)
			for _, b := range admitted {
				if !slices.Contains(bases, b) {
					bases = append(bases, b)
				}
			}
			least := c.published.Minimum()
			if emergency {
				if least, bases = max(least, kind.AssurancePasskey), nil; kind.HasID(c.published.BreakGlass, one.human) {
					bases = []Basis{{Chain: c.Name, BreakGlass: true}}
				}
			}
			switch {
			case !emergency && len(admitted) == 0 && !kind.HasID(c.Asked(len(c.Steps)-1), one.human):
				continue
			case len(bases) == 0:
				return "", fmt.Errorf("no leaf shows why chain %q asked the voter of %s", c.Name, one.record)
			case one.assurance < least:
				return "", fmt.Errorf("%s has the assurance %s, but chain %q requires %s", one.record, one.assurance, c.Name, least)
			case one.standing != nil && one.standing.Duration > c.published.MaxStanding:
				return "", fmt.Errorf("%s lasts longer than chain %q allows", one.record, c.Name)
			}
			one.Eligible = append(one.Eligible, bases...)
		}
		if len(one.Eligible) == 0 {
			return "", fmt.Errorf("no chain asked the voter of %s", one.record)
		}
	}
	if relation := v.checkJoins(); relation != "" {
		return "every voter is a human whom the policy asks, with enough assurance, but a voter is the same person as " + relation, nil
	}
	if !v.owner.IsZero() {
		return "any vote is by the agent's owner, with enough assurance", nil
	}
	return "every voter is a human whom the policy asks, outside the delegation chain, with enough assurance", nil
}

// bases returns the reasons for which a step asks a human.
func (v *verifier) bases(c *chain, step int, human nhi.ID) []Basis {
	bases := v.directBases(c, step, human)
	for _, r := range v.records {
		away, ok := r.body.(*kind.AwayBody)
		_, assurance := r.actor()
		if !ok || away.Substitute != human || r.Index > v.request.Index || away.Until <= v.request.Time || assurance < c.published.Minimum() {
			continue
		}
		for _, b := range v.directBases(c, step, away.Human) {
			b.SubstituteFor, b.Absence, r.used = &v.identities[away.Human].Identity, new(v.act(r)), true
			bases = append(bases, b)
		}
	}
	return bases
}

// directBases is bases without substitutions.
func (v *verifier) directBases(c *chain, step int, human nhi.ID) (bases []Basis) {
	published := &c.published.Steps[step]
	if kind.HasID(published.Eligible, human) {
		bases = append(bases, Basis{Chain: c.Name, Step: step + 1})
		if published.Team {
			bases[0].Role = "team approver"
		}
		if v.summary.BudgetRequest != "" {
			bases[0].Role = []string{"team manager", "tenant admin"}[step]
		}
	}
	return append(bases, v.groupBases(c, step, human, v.request.Index)...)
}

// groupBases returns the leaves before an index that put a human in one of a step's groups.
func (v *verifier) groupBases(c *chain, step int, human nhi.ID, before uint64) (bases []Basis) {
	for _, r := range v.records {
		var member nhi.ID
		var groups []string
		switch b := r.body.(type) {
		case *kind.ApproverBody:
			member, groups = b.Human, b.Groups
		case *kind.SessionBody:
			member, groups = b.Human, b.Groups
		case *access.SCIMMemberBody:
			member, groups = b.Human, b.Groups
		case *access.PersonBody:
			member, groups = b.Human, b.Groups
		}
		for _, group := range groups {
			if member == human && r.Index < before && slices.Contains(c.published.Steps[step].Groups, group) {
				r.used = true
				bases = append(bases, Basis{Chain: c.Name, Step: step + 1, Group: group, GroupIndex: r.Index, FromClaims: r.fromProvider()})
			}
		}
	}
	return bases
}
