package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ops/doctor"
)

// problems are what an operator should look into, the worst first, each with the page of docs/runbooks that goes on from there.
type problems []string

// String is how it is, in a table.
func (p problems) String() string {
	if len(p) == 0 {
		return "none detected by this node"
	}
	return strings.Join(p, "\n")
}

// size is a number of bytes: exact in JSON, and for people in a table.
type size uint64

// MarshalJSON writes it as every other number.
func (s size) MarshalJSON() ([]byte, error) { return cmdenv.Count(s).MarshalJSON() }

func (s size) String() string {
	const units = "KMGTPE"
	if s < 1<<10 {
		return fmt.Sprintf("%d B", uint64(s))
	}
	f, i := float64(s)/1024, 0
	for ; f >= 1024 && i < len(units)-1; i++ {
		f /= 1024
	}
	return fmt.Sprintf("%.1f %ciB", f, units[i])
}

// Beyond these something is wrong, and not only under way. The alerts have the same.
const (
	certificateSoon = 7 * 24 * time.Hour
	caSoon          = 180 * 24 * time.Hour
)

// findProblems returns the problems as `creto cluster status` prints them.
func findProblems(v *statusView, now time.Time) problems {
	out := problems{}
	say := func(page, format string, args ...any) {
		out = append(out, fmt.Sprintf(format, args...)+" (runbook "+page+")")
	}
	voters := 0
	for _, m := range v.Members {
		if m.Voter {
			voters++
		}
	}
	if v.ActiveLevel != 0 && v.ActiveLevel < level.MinServed && v.Supported > level.MinServed {
		say("node-not-ready", "clients are refused at feature level %d: upgrade every node, and run creto cluster finalize", v.ActiveLevel)
	}
	switch {
	case v.Leader == "":
		say("no-leader", "no leader: this node cannot accept writes")
	case v.Tolerates == 0 && voters > 2:
		say("no-node-to-spare", "no node to spare: one more failure stops writes")
	case v.Tolerates == 0 && !v.Test:
		say("no-node-to-spare", "no fault tolerance with %d voters; use at least three", voters)
	}
	for _, m := range v.Members {
		switch {
		case v.Leader == "" || !m.Known || m.Leader || m.Healthy:
		case m.NeedsState:
			say("node-behind", "%s is too far behind for the Raft log", m.Node)
		default:
			say("node-down", "%s is unreachable or lagging", m.Node)
		}
	}
	leaderFull := false
	for _, m := range v.Members {
		switch impairment := consensus.Impairment(m.Impairment); {
		case impairment == consensus.DiskFull && m.Leader:
			leaderFull = true
			say("disk-full", "the disk of the leader, %s, is nearly full: writes are refused until a voter has space", m.Node)
		case impairment == consensus.DiskFull:
			say("disk-full", "the disk of %s is nearly full", m.Node)
		case impairment == consensus.DiskSlow && m.Leader:
			say("disk-slow", "the disk of the leader, %s, is slow: it leads until a faster voter is available", m.Node)
		case impairment == consensus.DiskSlow:
			say("disk-slow", "the disk of %s is slow", m.Node)
		}
	}
	switch code, _, _ := strings.Cut(v.TimeQuality, " "); code {
	case "STALE":
		if leaderFull {
			say("disk-full", "time is STALE because the leader's disk has no space for time certificates")
		} else {
			say("time-not-certified", "time is STALE: votes and claims are refused")
		}
	case "TAINTED":
		say("time-tainted", "time is TAINTED: votes and claims are refused")
	}
	if v.TimeStatus != nil {
		for _, c := range v.TimeStatus.Clocks {
			if c.State == suites.WrongKey {
				say("clock-disagrees", "%s does not sign with its current key; %s", c.Node, suites.WrongKeyFix)
			} else if c.State != "agrees" {
				say("clock-disagrees", "the clock of %s is %s", c.Node, c.State)
			}
		}
	}
	if v.Epoch > v.PublishedEpoch+doctor.LateEpochs {
		say("publishing-stalled", "%d epochs are sealed but not published", v.Epoch-v.PublishedEpoch)
	}
	if v.Audit.Bad > 0 {
		say("bad-signature", "%s leaves have invalid signatures", v.Audit.Bad)
	}
	for _, w := range v.Witnesses {
		switch {
		case w.Failures >= doctor.WitnessFailures:
			say("witness-fails", "witness %s has failed %d times in a row", w.Name, w.Failures)
		case w.Failures == 0 && w.Problem != "": // it has answered, and knows more than the ledger
			say("publishing-held", "publishing is blocked: %s", w.Problem)
		}
	}
	expiring := func(what string, expires cmdenv.Instant, soon time.Duration) {
		switch at := time.Time(expires); {
		case at.IsZero() || at.Sub(now) >= soon:
		case at.Before(now):
			say("certificate-expires", "%s expired at %s", what, expires)
		default:
			say("certificate-expires", "%s expires in %s", what, cmdenv.Remaining(at.Sub(now)))
		}
	}
	// Renewal is due at half of the lifetime, so a short-lived certificate is not a problem in itself.
	lifetime := time.Time(v.CertExpires).Sub(time.Time(v.CertIssued))
	expiring("this node's certificate", v.CertExpires, min(certificateSoon, lifetime/4))
	expiring("the api_tls certificate", v.APICertExpires, certificateSoon)
	expiring("the cluster's CA", v.CAExpires, caSoon)
	if v.Unproven {
		say("state-unproven", "this node received a snapshot that the quorum has not confirmed yet")
	}
	return out
}
