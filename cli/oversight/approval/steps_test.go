package approval

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestDeadlineSaysWhatHappens(t *testing.T) {
	const hour = int64(time.Hour)
	chain := func(name string, step uint32, deadline int64, quorums ...uint32) *cretov1.ChainStatus {
		c := &cretov1.ChainStatus{Chain: &cretov1.Chain{Name: name}, Step: step, DeadlineNs: deadline}
		for i, n := range quorums {
			id := nhi.ID{name[0], byte(i)}
			c.Chain.Steps = append(c.Chain.Steps, &cretov1.Step{Approve: n, Eligible: [][]byte{id[:]}})
		}
		return c
	}
	type chains = []*cretov1.ChainStatus
	for name, c := range map[string]struct {
		chains chains
		want   string
	}{
		"first step":      {chains{chain("a", 0, hour, 1, 1)}, "01:00:00Z  (chain a escalates to step 2 if undecided)"},
		"last step":       {chains{chain("a", 1, hour, 1, 1)}, "01:00:00Z  (the request expires if"},
		"skipped step":    {chains{chain("a", 0, hour, 1, 9, 1)}, "(chain a escalates to step 3 if"},
		"infeasible rest": {chains{chain("a", 0, hour, 1, 9)}, "(the request expires if"},
		"request ends":    {chains{chain("a", 0, 6*hour, 1, 1)}, "05:00:00Z  (the request expires if"},
		"earliest chain":  {chains{chain("a", 0, 2*hour, 1), chain("b", 0, hour, 1, 1)}, "01:00:00Z  (chain b escalates"},
		"both escalate":   {chains{chain("a", 0, hour, 1, 1), chain("b", 0, hour, 1, 1)}, "step 2 and chain b escalates"},
		"one expires":     {chains{chain("a", 0, hour, 1, 1), chain("b", 0, hour, 1)}, "(the request expires if"},
		"one has quorum":  {chains{chain("q", 0, hour, 1), chain("b", 0, 2*hour, 1, 1)}, "02:00:00Z  (chain b escalates"},
	} {
		voter := nhi.ID{'q'}
		p := &cretov1.Approval{
			State: "pending", ChainStatus: c.chains, DeadlineNs: hour, NotAfterNs: 5 * hour,
			Votes: []*cretov1.Vote{{Approver: voter[:], Decision: "approve", Counted: true}},
		}
		v := approvalOf(p)
		v.Steps = stepsOf(p)
		if got := approvalText(v, func(_ names.Kind, id string) string { return id }); !strings.Contains(got, c.want) {
			t.Errorf("%s: got\n%swant %q", name, got, c.want)
		}
	}
}
