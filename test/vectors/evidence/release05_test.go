package evidence

import (
	"slices"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
)

// asRelease05 returns the file that release 0.5 writes for the same request. It knows neither the
// fields of level 6 nor team records, and withholds a name that comes with the provider's data.
func asRelease05(name string) *approval.Evidence {
	e := must(approval.Decode(read(name)))
	if e.ProviderData {
		last(e, "identity.register").Addenda = nil
	}
	e.AnyMember = false
	e.ProviderData = false
	return without(e, "team.set")
}

func without(e *approval.Evidence, kind string) *approval.Evidence {
	e.Entries = slices.DeleteFunc(e.Entries, func(entry approval.Entry) bool { return leafOf(entry).Kind == kind })
	return e
}

func (m *manifest) addRelease05() {
	const team, group = "teams/team.creto-approval", "teams/large-group.creto-approval"
	for _, name := range []string{team, group} {
		m.expectClass(name, "from release 0.5", "eligibility", container.ClassIncomplete, must(asRelease05(name).Encode()))
		m.expectClass(name, "from release 0.5, without the vote", "quorum", verify.ClassTampering, must(without(asRelease05(name), "approval.decide").Encode()))

		e := asRelease05(name)
		editProof(&last(e, "approval.decide").Proof, func(p *verify.EventProof) { p.Evidence.Signature[0] ^= 1 })
		m.expectClass(name, "from release 0.5, with a changed vote", "proofs", verify.ClassTampering, must(e.Encode()))
	}
	m.expectClass(group, "from release 0.5, without the membership", "eligibility", verify.ClassTampering, must(without(asRelease05(group), "approver.set").Encode()))
}
