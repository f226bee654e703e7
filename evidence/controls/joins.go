package controls

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
)

// joins is a forest in which each tree has one person's identities. Towards a root, the joins get later.
type joins struct {
	parent map[nhi.ID]join
	below  map[nhi.ID]int // how many identities are below a root
}

// join is an edge of that forest.
type join struct {
	with  nhi.ID
	event uint64
	time  int64
}

// add applies the facts of the next identity.join.
func (j *joins) add(l *control.Link, f *control.Facts) {
	if f.State != control.OnePerson || len(f.People) != 1 {
		return
	}
	small, large := j.root(f.Subject), j.root(f.People[0])
	if small == large {
		return
	}
	if j.below[small] > j.below[large] {
		small, large = large, small
	}
	j.parent[small] = join{large, l.Index, l.Time}
	j.below[large] += j.below[small] + 1
}

func (j *joins) root(id nhi.ID) nhi.ID {
	for {
		up, ok := j.parent[id]
		if !ok {
			return id
		}
		id = up.with
	}
}

// between returns the join that made two different identities one person.
func (j *joins) between(a, b nhi.ID) (last join, found bool) {
	for a != b {
		upA, okA := j.parent[a]
		upB, okB := j.parent[b]
		switch {
		case okA && (!okB || upA.event < upB.event):
			a, last = upA.with, upA
		case okB:
			b, last = upB.with, upB
		default:
			return join{}, false
		}
		found = true
	}
	return last, found
}

// checkApprovers lists an approval by a person who, under another identity, caused the request or also
// approved it.
func (n *newer) checkApprovers(r *request) {
	for i, approver := range r.approvers {
		for k, other := range slices.Concat(r.barred, r.approvers[:i]) {
			part := "caused"
			if k >= len(r.barred) {
				part = "also approved"
			}
			row := Exception{Event: r.Request, Time: r.DecidedAt, Request: fmt.Sprint(r.Request)}
			row.Text = fmt.Sprintf("approved request %d (outcome: %s), which %s %s", r.Request, r.Outcome, n.name(other), part)
			if n.addIfJoined(row, approver, other) {
				return
			}
		}
	}
}

// addIfJoined completes and lists an exception if two identities are one person.
func (n *newer) addIfJoined(row Exception, person, other nhi.ID) bool {
	j, joined := n.joins.between(person, other)
	if !joined {
		return false
	}
	row.Type, row.Person, row.PersonID, row.OtherID = joinedException, n.name(person), person.String(), other.String()
	row.Text += fmt.Sprintf("; event %d joined them as one person at %s", j.event, timeText(j.time))
	n.summary.Exceptions.add(row)
	n.summary.JoinedApprovals.add(row)
	return true
}
