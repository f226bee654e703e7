package doctor

import cretov1 "github.com/creto-systems/creto/proto/creto/v1"

// checkAdmins warns if the rule of two admins is on, but no two admins can confirm a change.
func (r *Report) checkAdmins(p *cretov1.PeopleCheck) {
	const fix = "list another person under `admins` in creto.yaml, run `creto setup creto.yaml --emergency REASON` with the recovery file, " +
		"and have them add a passkey; keep three admins"
	switch c := r.check("admins", "", Node{}); {
	case !p.GetTwoAdmins():
	case p.Together:
		c.ok("protected changes need two admins, and %d admins have a passkey", p.Admins)
	case p.Admins < 2:
		c.warn(fix, "protected changes need two admins, but nobody can confirm them; active admins with a passkey: %d", p.Admins)
	default:
		c.warn(fix, "protected changes need two admins, but the %d admins with a passkey count as one person, "+
			"because they are joined or one saw another's invitation link", p.Admins)
	}
}
