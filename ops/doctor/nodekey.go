package doctor

import (
	"slices"

	"github.com/creto-systems/creto/access/suites"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// hasWrongKey reports whether a status says that a node does not sign with its current key.
func hasWrongKey(st *cretov1.StatusResponse, node string) bool {
	return slices.ContainsFunc(st.GetTime().GetClocks(), func(c *cretov1.ClockState) bool {
		return c.GetNodeId() == node && c.GetState() == suites.WrongKey
	})
}

// checkNodeKey reports whether a node signs with its current key, and adds a failure if not.
func (r *Report) checkNodeKey(n Node, view *cretov1.StatusResponse) bool {
	if !hasWrongKey(n.Status, n.ID) && !hasWrongKey(view, n.ID) {
		return true
	}
	r.check("key", "clock-disagrees", n).fail(suites.WrongKeyFix, "does not sign with its current key, so its clock does not count toward consensus time")
	return false
}
