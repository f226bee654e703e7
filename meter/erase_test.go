package meter

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

func TestErasureFindsAccountCreation(t *testing.T) {
	w := newWorld(t)
	team, _ := LookupAccount(w.v, acctTeam)
	for _, tt := range []struct {
		name    string
		active  uint32
		subject nhi.ID
		from    uint64
		want    []uint64
	}{
		{"account", level.V3, acctTeam, 0, []uint64{team.Created}},
		{"released level", level.V2, acctTeam, 0, nil},
		{"already visited", level.V3, acctTeam, team.Created + 1, nil},
		{"root", level.V3, tenantID, 0, nil},
		{"not an account", level.V3, agentA, 0, nil},
	} {
		w.v.active = tt.active
		var got []uint64
		aboutAccount(w.v, tt.subject, tt.from, func(index uint64) bool { got = append(got, index); return true })
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
