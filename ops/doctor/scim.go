package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checkSCIM lists the people who have signed in through the identity provider, but whom a
// deactivation there would not suspend. It reports nothing for a tenant without SCIM users.
func (r *Report) checkSCIM(people []*cretov1.Approver) {
	managed := make(map[string]bool)
	for _, p := range people {
		if p.GetScim() {
			managed[p.GetId()] = true
		}
	}
	if len(managed) == 0 {
		return
	}
	var missed, invited []*cretov1.Approver
	for _, p := range people {
		switch {
		case !p.GetSso() || p.GetStatus() != registry.Active.String() || len(p.GetHeldFor()) > 0:
		case p.GetScim() || slices.ContainsFunc(p.GetSamePersonAs(), func(id string) bool { return managed[id] }):
		case len(p.GetPasskeys()) > 0 && len(p.GetClaimedGroups()) == 0:
			// An outside auditor or an emergency admin can be outside SCIM on purpose.
			invited = append(invited, p)
		default:
			missed = append(missed, p)
		}
	}
	c := r.check("scim", "", Node{})
	if len(missed) > 0 {
		c.warn("provision each at the identity provider; if SCIM has created them as a second person, run "+
			"`creto identity join ID OTHER`; suspend those who have left",
			"SCIM does not manage these people who have signed in, so a deactivation does not stop them: %s", listPeople(missed))
	}
	if len(invited) > 0 {
		c.ok("SCIM does not manage these invited people, so suspend them yourself when they leave: %s", listPeople(invited))
	}
	if len(missed)+len(invited) == 0 {
		c.ok("SCIM manages everybody who has signed in through the identity provider")
	}
}

func listPeople(people []*cretov1.Approver) string {
	var labels []string
	for _, p := range people[:min(len(people), maxNamed)] {
		labels = append(labels, fmt.Sprintf("%.64q (%s)", p.GetName(), p.GetId()))
	}
	if more := len(people) - len(labels); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(labels, ", "), more)
	}
	return strings.Join(labels, ", ")
}
