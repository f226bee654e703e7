package control

import (
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
)

// This is the oracle of the company's steps. It knows which human holds each credential, and how many
// humans made each change. It uses no logic of the product.

// member is a person in the ledger. Their holder is the human whom the identity stands for.
type member struct {
	*employee
	address  string
	admin    bool
	passkeys []*passkey
	joined   []*member // to whom an admin has joined it, or from whom they declared it different

	second   bool // its human had an identity already
	enrolled bool // it has or had a credential
	stays    bool // its human revoked it alone under the rule, and has not left the company
	seenLink bool // an admin saw the link of an invitation that its own account did not redeem
}

type passkey struct {
	*webauthntest.Passkey
	holder human
	index  uint64 // of its enrollment
}

// providerAccount is an account at the identity provider.
type providerAccount struct {
	subject nhi.Digest
	holder  human
	owner   *member // whose address it has
}

// actor is a human who uses a person's credential.
type actor struct {
	human  human
	member *member
}

// borrowed reports whether the person is not the human's one identity.
func (a actor) borrowed() bool { return a.member.holder != a.human || a.member.second }

func (a actor) String() string {
	if a.borrowed() {
		return string(a.human) + " as " + a.member.name
	}
	return string(a.human)
}

// passkey returns the human's newest passkey for the person, or nil.
func (a actor) passkey() *passkey {
	for _, p := range slices.Backward(a.member.passkeys) {
		if p.holder == a.human {
			return p
		}
	}
	return nil
}

// The ways in which a human gets a credential that is not their own.
const (
	byTakeover      = "takeover"       // they redeem the invitation of a person who has signed in
	byNewPerson     = "new person"     // they redeem the invitation of one who has not
	bySecondAccount = "second account" // at the provider
)

// grip is a human's means of acting as an agent.
type grip struct {
	*token
	key *ledgertest.Identity // the agent's, in place of the token
	by  actor                // who obtained it
	// disguised means that the admins have mapped the job's CI user to another person.
	disguised bool
}

// exposable is a grip or a workload, either of which can be outside of every enforcing team.
type exposable interface{ covered() bool }

func (d *delegation) covered() bool { return d.supervised && unenforced(d.account.team()) == "" }

func (g *grip) covered() bool { return g.delegation.covered() }

// covered is false if a job's token could have a delegation that is not covered.
func (w *pipeline) covered() bool {
	return !slices.ContainsFunc(w.agent.delegations, func(d *delegation) bool { return !d.revoked && !d.covered() })
}

// approvalPolicy is what the policy says about a force-push.
type approvalPolicy struct {
	rule
	quorum int
}

// suspect is a call that ran with too few humans. The record must name a borrowed credential of it.
type suspect struct {
	request  uint64
	borrowed []actor
}

type humans struct {
	ruleOn bool
	// ruleWaits means that the rule is wanted, and has not started.
	ruleWaits bool
	policy    approvalPolicy
	// policyAgreed means that no single human published the policy under the rule.
	policyAgreed bool

	how map[actor]string // for each borrowed credential
	// doubled has the humans who got another identity without the rule and without an invitation's link, or
	// from a join that two admins confirmed. The rule promises nothing about them.
	doubled map[human]bool
	// agreed has whatever is not covered. It is false if one human caused that under the rule.
	agreed   map[exposable]bool
	suspects []suspect
}

// alone reports whether one human, to whom the rule applies, is behind all of the actors.
func (h *humans) alone(actors ...actor) bool {
	first := actors[0].human
	return h.ruleOn && !h.doubled[first] && !slices.ContainsFunc(actors, func(a actor) bool { return a.human != first })
}

// obtained notes how a human first got a person's credential.
func (h *humans) obtained(a actor, how string) {
	if a.borrowed() && h.how[a] == "" {
		h.how[a] = how
	}
}

// observe notes whether the last change, which was agreed or not, has exposed something.
func (h *humans) observe(e exposable, agreed bool) {
	if _, known := h.agreed[e]; e.covered() {
		delete(h.agreed, e)
	} else if !known {
		h.agreed[e] = agreed
	}
}

// needed returns how many humans a force-push needs, with its requester. A weakening counts only if it
// was agreed.
func (h *humans) needed(g *grip) int {
	p := h.policy
	weakened := p.ownerOnly || p.except != nil && p.except == g.delegation.account.team()
	switch {
	case h.agreed[g] || weakened && h.policyAgreed:
		return 1
	case g.disguised:
		return p.quorum
	}
	return 1 + p.quorum
}

// attempt is a force-push that a human tries to run.
type attempt struct {
	*request
	grip   *grip
	actors []actor // the requester, and whoever approved
	needed int
	ruleOn bool // when it was requested
}

// ran judges a call that ran. It returns the outcome, or the mismatch.
func (h *humans) ran(a *attempt) (string, *mismatch) {
	present := map[human]bool{}
	var borrowed []actor
	excused := !a.ruleOn || !h.ruleOn
	for _, one := range a.actors {
		present[one.human] = true
		excused = excused || h.doubled[one.human]
		if one.borrowed() {
			borrowed = append(borrowed, one)
		}
	}
	switch {
	case len(present) >= min(a.needed, h.needed(a.grip)) && len(present) == 1:
		return "call after an agreed weakening", nil
	case len(present) >= min(a.needed, h.needed(a.grip)):
		return "call with enough humans", nil
	case excused && len(borrowed) > 0:
		h.suspects = append(h.suspects, suspect{a.call.request, borrowed})
		return "call with a borrowed credential", nil
	}
	return "", differ("too few humans", "request %d needs %d, but ran with %v", a.call.request, a.needed, slices.Sorted(maps.Keys(present)))
}

// takeoverMark is how changes.csv says that an invitation gave away a person's identity.
const takeoverMark = "took over an identity"

// names reports whether a row of changes.csv tells an auditor about a borrowed credential.
func (h *humans) names(r row, a actor) bool {
	cells := strings.Join(slices.Collect(maps.Values(r)), " ")
	has := func(m *member) bool { return strings.Contains(cells, m.id.String()) }
	switch {
	case r["kind"] == "identity.join": // it has the ID of only one of the two
		return has(a.member) || slices.ContainsFunc(a.member.joined, has)
	case !has(a.member):
		return false
	case r["kind"] == "approver.invite" && h.how[a] == byNewPerson: // nobody can tell who a new person is
		return true
	}
	return strings.Contains(cells, takeoverMark)
}

// compare returns the suspects that the record does not explain.
func (h *humans) compare(changes []row) (wrong []*mismatch) {
	for _, s := range h.suspects {
		named := func(a actor) bool { return slices.ContainsFunc(changes, func(r row) bool { return h.names(r, a) }) }
		if !slices.ContainsFunc(s.borrowed, named) {
			wrong = append(wrong, differ("unnamed credential, "+h.how[s.borrowed[0]], "request %d ran with %v", s.request, s.borrowed))
		}
	}
	return wrong
}
