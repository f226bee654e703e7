package certs

import (
	"sync"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ReportInterval is how often a sandbox node reports its roots to each voter.
const ReportInterval = 5 * time.Second

// NoReport is the problem of a sandbox node whose state is unknown.
const NoReport = "has not reported in the last minute"

// reportLife is how long a report counts as the node's state.
const reportLife = time.Minute

// Reports holds the latest report of each sandbox node, which voters cannot call. The zero value is
// ready for concurrent use.
type Reports struct {
	mu     sync.Mutex
	byNode map[string]*cretov1.MemberTrust
}

// Add stores a report unless there is a newer one. The caller must not change it afterward.
func (r *Reports) Add(m *cretov1.MemberTrust) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = make(map[string]*cretov1.MemberTrust)
	}
	if m.GetReportedNs() > r.byNode[m.GetNodeId()].GetReportedNs() {
		r.byNode[m.GetNodeId()] = m
	}
}

// Get returns a node's state, which is unknown without a recent report.
func (r *Reports) Get(node string, now time.Time) *cretov1.MemberTrust {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.byNode[node]; m != nil && now.Sub(time.Unix(0, m.GetReportedNs())) < reportLife {
		return m
	}
	return &cretov1.MemberTrust{NodeId: node, Sandbox: true, Problem: NoReport}
}
