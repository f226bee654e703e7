package doctor

import (
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCheckSCIM(t *testing.T) {
	type person = cretov1.Approver
	user := &person{Id: "user", Status: "active", Sso: true, Scim: true}
	passkeys := []*cretov1.PasskeyInfo{{}}
	const everybody = "manages everybody"
	for name, c := range map[string]struct {
		kim   *person
		level Level
		want  string
	}{
		"signed in":         {&person{Status: "active", Sso: true}, Warning, `"kim" (k1)`},
		"invited, in group": {&person{Status: "active", Sso: true, Passkeys: passkeys, ClaimedGroups: []string{"eng"}}, Warning, `"kim" (k1)`},
		"invited":           {&person{Status: "active", Sso: true, Passkeys: passkeys}, OK, `"kim" (k1)`},
		"joined to a user":  {&person{Status: "active", Sso: true, SamePersonAs: []string{"user"}}, OK, everybody},
		"suspended":         {&person{Status: "suspended", Sso: true}, OK, everybody},
		"held":              {&person{Status: "active", Sso: true, HeldFor: []string{"user"}}, OK, everybody},
		"never signed in":   {&person{Status: "active"}, OK, everybody},
	} {
		c.kim.Id, c.kim.Name = "k1", "kim"
		r := new(Report)
		r.checkSCIM([]*person{c.kim})
		if len(r.Findings) != 0 {
			t.Errorf("%s: got %+v without SCIM, want nothing", name, r.Findings)
		}
		r.checkSCIM([]*person{user, c.kim})
		if len(r.Findings) != 1 || r.Findings[0].Level != c.level || !strings.Contains(r.Findings[0].Message, c.want) {
			t.Errorf("%s: got %+v, want %s and %s", name, r.Findings, c.level, c.want)
		}
	}
}
