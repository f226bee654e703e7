package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	recheckInterval = time.Second // as often as the leader checks the voters' clocks
	recheckLimit    = 10 * time.Second
)

// SurveySettled is Survey, but asks the responding nodes again while they report trouble among
// themselves. A busy node can miss one of the leader's checks or cause an election, which is no fault.
func SurveySettled(ctx context.Context, addrs []string, timeout time.Duration, status StatusFunc) []Node {
	start := time.Now()
	nodes := Survey(ctx, addrs, timeout, status)
	// While a node did not respond, the others can have noticed that too.
	outdated := time.Since(start) > recheckInterval && slices.ContainsFunc(nodes, func(n Node) bool { return n.Status == nil })
	for deadline := time.Now().Add(recheckLimit); outdated || unsettled(nodes); outdated = false {
		if !time.Now().Before(deadline) || ctxtime.Sleep(ctx, recheckInterval) != nil {
			break
		}
		for i, n := range nodes {
			if n.Status != nil {
				nodes[i] = Node{ID: n.ID, Addr: n.Addr}
				nodes[i].query(ctx, timeout, status)
			}
		}
	}
	return nodes
}

// unsettled reports whether a majority of the voters respond, and yet one of them is without the
// leader or has missed its last check.
func unsettled(nodes []Node) bool {
	view := leaderView(nodes)
	var voters, responding int
	var trouble bool
	for _, m := range view.GetMembers() {
		if !m.GetVoter() {
			continue
		}
		voters++
		if i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == m.GetNodeId() && n.Status != nil }); i >= 0 {
			responding++
			leader := nodes[i].Status.GetLeaderId()
			trouble = trouble || leader == "" || leader != view.GetLeaderId() || missedCheck(view, m)
		}
	}
	noSpare := responding == voters && voters > 2 && view.GetFailureTolerance() == 0
	return 2*responding > voters && (trouble || noSpare)
}

// missedCheck reports whether the leader's last check of a member's clock or log had no timely answer.
func missedCheck(view *cretov1.StatusResponse, m *cretov1.Member) bool {
	if m.GetKnown() && !m.GetHealthy() && !m.GetLeader() && !m.GetNeedsState() {
		return true
	}
	return slices.ContainsFunc(view.GetTime().GetClocks(), func(c *cretov1.ClockState) bool {
		return c.GetNodeId() == m.GetNodeId() && (c.GetState() == "silent" || c.GetState() == "refused")
	})
}
