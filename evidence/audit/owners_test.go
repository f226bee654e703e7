package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/level"
)

func TestOwnersConfirmationIsNoApproval(t *testing.T) {
	f := newFixture(t)
	f.ledger.Level = level.OwnerConfirms
	decide := func(choice uint64, person edit, result string, resolution body) (request, vote uint64) {
		request = f.request("repo")
		vote = f.add("approval.vote", body{1: request, 2: choice}, person)
		resolution[1], resolution[12] = request, []uint64{vote}
		f.add(result, resolution, system)
		return request, vote
	}
	approved, approval := decide(1, by(f.approver), "system.approval.granted", body{})
	claim := f.add("approval.claim", body{1: approved})

	confirmed, _ := decide(1, by(f.owner), "system.approval.granted", body{})
	f.add("approval.claim", body{1: confirmed})
	decide(choiceDeny, by(f.owner), "system.approval.denied", body{4: "owner"})
	always := f.add("approval.standing", body{1: f.owner, 2: "tool.Bash", standingAlways: true, standingCommand: "make"}, by(f.owner))
	allowed := f.request("repo")
	f.add("system.approval.granted", body{1: allowed, 12: []uint64{always}}, system)
	f.add("approval.claim", body{1: allowed, claimPrompted: true})
	prompted := f.request("repo")
	prompt := f.add("approval.claim", body{1: prompted, claimPrompted: true})
	f.add("system.approval.unknown", body{1: prompted}, system)

	dir, _ := f.build(packOfAll())
	owner := "owner:" + f.owner.String()
	for _, c := range []struct {
		list, column string
		want         []string
	}{
		{"approvals", "request_result", []string{"approved", "owner_confirmed", "denied", "owner_confirmed", "owner_prompted"}},
		{"approvals", "decided_by", []string{f.approver.String(), owner, owner, fmt.Sprint("owner-always:", always), fmt.Sprint("owner-prompt:", prompt)}},
		{"approvals", "execution", []string{"claimed", "claimed", "", "claimed", "not_reported"}},
		{"decisions", "index", []string{fmt.Sprint(approval)}},
		{"grants", "index", []string{fmt.Sprint(approval + 1)}},
		{"executions", "index", []string{fmt.Sprint(claim)}},
	} {
		if diff := cmp.Diff(c.want, column(dir, "entries/"+c.list+".csv", c.column)); diff != "" {
			t.Errorf("%s of %s (-want +got):\n%s", c.column, c.list, diff)
		}
	}
	for _, list := range []string{"self-approvals", "unknown-results", "standing-grants"} {
		if _, err := os.Stat(filepath.Join(dir, "entries", list+".html")); err == nil {
			t.Errorf("got entries in the list %s, want none", list)
		}
	}
	if got, want := len(column(dir, "entries/"+listOwners+".csv", "index")), len(f.tenant.Leaves)-int(confirmed); got != want {
		t.Errorf("got %d entries of owners, want %d", got, want)
	}
	dir, _ = f.build(population("decisions"))
	if got := column(dir, "population.csv", "details"); strings.Contains(got[0], "owner") || !strings.HasPrefix(got[1], "left to the agent's owner") {
		t.Errorf("got the details %q, want only the owner's votes marked", got)
	}
}
