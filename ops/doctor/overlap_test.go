package doctor

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestTeamWithoutApprovers(t *testing.T) {
	named := nhi.ID{1}
	team := &cretov1.Team{ApproverGroups: []string{"leads"}, Approvers: [][]byte{named[:]}}
	member := &cretov1.Approver{ClaimedGroups: []string{"eng"}}
	for name, tc := range map[string]struct {
		active []*cretov1.Approver
		want   bool
	}{
		"nobody has signed in": {nil, false},
		"only a member":        {[]*cretov1.Approver{member}, true},
		"a claimed group":      {[]*cretov1.Approver{member, {ClaimedGroups: []string{"leads"}}}, false},
		"an assigned group":    {[]*cretov1.Approver{member, {Groups: []string{"leads"}}}, false},
		"a named person":       {[]*cretov1.Approver{member, {Id: named.String()}}, false},
	} {
		if got := unattended(team, "eng", tc.active); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
