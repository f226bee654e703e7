package control

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// KindReject ends a change request. From level 9, it has a link if an admin rejected the request.
const KindReject = "change.close"

// Step describes an event of a rejected change request.
type Step struct {
	Kind    string `cbor:"1,keyasint"`
	Subject nhi.ID `cbor:"2,keyasint,omitzero"`
	Name    string `cbor:"3,keyasint,omitempty"`
}

// rejectedPhrases replace the phrases of StepText that do not fit a Step.
var rejectedPhrases = map[string]string{
	"admin.hold.release":      "lifted a legal hold",
	"admin.tenant.two_admins": "turned the rule of two admins NAME",
	"identity.erase":          "erased the personal data of an event",
	"quota.raise":             "raised a limit of SUBJECT",
	"quota.set":               "set a limit of SUBJECT",
	KindRoles:                 "set the roles of SUBJECT to NAME",
	kind.SetTeam:              "set the team SUBJECT with supervision NAME",
	kind.Stop:                 "changed a kill switch",
}

func (h *History) rejectionText(f *Facts) string {
	text := fmt.Sprintf("rejected change request %s, which %s sent", f.Name, h.name(f.Subject))
	var steps []string
	for _, s := range f.Steps {
		if phrase := rejectedPhrases[s.Kind]; phrase != "" {
			steps = append(steps, strings.NewReplacer("SUBJECT", cmp.Or(h.name(s.Subject), "an identity"), "NAME", s.Name).Replace(phrase))
		} else {
			steps = append(steps, StepText(s.Kind, &State{Subject: s.Subject, Name: s.Name}, h.name))
		}
	}
	if f.Unlisted > 0 {
		steps = append(steps, fmt.Sprintf("made other changes (%d)", f.Unlisted))
	}
	if len(steps) == 0 {
		return text + "; its steps were erased"
	}
	return text + "; it would have " + strings.Join(steps, "; ")
}
