package alerts

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// That a survey lacks a failure does not show that it has ended. Nodes keep most results in memory,
// so a restart or an election loses them until the work is tried again.

// news is what the admins are told about a failure.
type news int

const (
	noNews news = iota
	began
	resolved
	// unconfirmed closes an alert without evidence, so that the failure is mailed if it shows again.
	unconfirmed
)

const (
	// patience is how long an alert waits for evidence. It is less than the hour for which a gateway
	// reports a deployment as untried.
	patience = 45 * time.Minute
	// callsDelay outlasts the new lease that an election gives to the calls of a dead gateway.
	callsDelay = 2 * kind.CallLease
)

// measured has the checks that read lasting state, or say when they have no result yet. Any other
// check needs proof after a restart or an election; see survey.provesRecovery.
var measured = map[string]bool{
	"api_tls": true, "ca": true, "calls": true, "capacity": true, "certificate": true, "clock": true, "deployment": true,
	"disk": true, "gateway": true, "hooks": true, "kek": true, "key": true, "node": true, "quorum": true, "renewal": true,
}

// sighting is a node's own knowledge of an open alert.
type sighting struct {
	failed     time.Time // when it was last seen failing
	failedIn   string    // the generation then; empty if that was before this node started
	generation string    // of the last survey
	quiet      time.Time // since when surveys of one generation could have shown the failure, and have not
}

// judge returns what a survey without the failure shows.
func (seen *sighting) judge(s *survey, key string, now time.Time) news {
	check, _ := splitKey(key)
	generation, visible := s.generation(key), s.canSee(key)
	if !visible || generation != seen.generation {
		seen.quiet = now
	}
	seen.generation = generation
	switch quietFor := now.Sub(seen.quiet); {
	case !visible, check == "calls" && quietFor < callsDelay:
	case !s.untried[key] && (measured[check] || generation == seen.failedIn || s.provesRecovery(key, seen.failed, now)):
		return resolved
	case quietFor >= patience:
		return unconfirmed
	}
	return noNews
}

// sources returns the responding nodes whose statuses can show a failure.
func (s *survey) sources(key string) []doctor.Node {
	_, node := splitKey(key)
	return slices.DeleteFunc(slices.Clone(s.up), func(n doctor.Node) bool { return node != "" && n.ID != node })
}

// canSee reports whether a failure's check ran on every node that can show it.
func (s *survey) canSee(key string) bool {
	check, node := splitKey(key)
	if s.leader == nil || s.skipped[key] || s.skipped[check+"/"+node] {
		return false
	}
	return check == "quorum" || !slices.ContainsFunc(s.leader.GetMembers(), func(m *cretov1.Member) bool {
		responds := slices.ContainsFunc(s.up, func(n doctor.Node) bool { return n.ID == m.GetNodeId() })
		return !responds && (node == "" || node == m.GetNodeId())
	})
}

// generation changes whenever a failure's sources can have forgotten it.
func (s *survey) generation(key string) string {
	var b strings.Builder
	if _, node := splitKey(key); node == "" {
		fmt.Fprint(&b, s.leader.GetTerm())
	}
	for _, n := range s.sources(key) {
		fmt.Fprintf(&b, " %s@%d", n.ID, n.Status.GetStartedNs())
	}
	return b.String() + "."
}

// provesRecovery reports whether the work that failed has succeeded since, or is no longer configured.
func (s *survey) provesRecovery(key string, failed, now time.Time) bool {
	check, node := splitKey(key)
	sources := s.sources(key)
	if len(sources) == 0 { // the node was removed
		return true
	}
	switch st := sources[0].Status; {
	case check == "backup" && node == "":
		return s.leader.GetRemoteBackup() == nil || s.leader.GetRemoteBackup().GetLastNs() > failed.UnixNano()
	case check == "backup":
		return st.GetBackup() == nil || st.GetBackup().GetLastNs() > failed.UnixNano()
	case check == "archive" && node == "":
		return time.Duration(s.leader.GetArchive().GetLagNs()) < now.Sub(failed)
	case check == "vault":
		return len(st.GetVaultTokens()) > 0
	case check == "log" && node == "":
		return !slices.ContainsFunc(s.leader.GetWitnesses(), func(w *cretov1.WitnessStatus) bool { return w.GetSize() == 0 || w.GetFailures() > 0 })
	case check == "sign_in":
		hasWorked := func(p *cretov1.IdentityProviderStatus) bool {
			return keyOf(doctor.Finding{Check: check, Subject: p.GetIssuer()}) == key && p.GetGrantNs() > failed.UnixNano()
		}
		return !slices.ContainsFunc(sources, func(n doctor.Node) bool { return !slices.ContainsFunc(n.Status.GetIdentityProviders(), hasWorked) })
	}
	return false
}
