package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxTitles is how many failures a subject names.
const maxTitles = 4

// titleOf names a failure, as in "node 10.0.0.2:7401".
func titleOf(f doctor.Finding) string {
	if escalating[f.Check] { // the message lists the nodes
		return f.Check
	}
	return strings.TrimSpace(f.Check + " " + cmp.Or(f.Addr, f.Node))
}

func summaryOf(f doctor.Finding) string {
	text := f.Message
	if escalating[f.Check] {
		text = f.Addr + " " + text
	}
	return titleOf(f) + ": " + strings.ToValidUTF8(strings.Join(strings.Fields(text), " "), "?")
}

func subjectOf(prefix string, alerts []*cretov1.Alert) string {
	var titles []string
	for _, a := range alerts {
		title, _, _ := strings.Cut(a.GetSummary(), ": ")
		titles = append(titles, title)
	}
	titles = slices.Compact(titles)
	if more := len(titles) - maxTitles; more > 0 {
		titles = append(titles[:maxTitles], fmt.Sprintf("and %d more", more))
	}
	return prefix + ": " + strings.Join(titles, ", ")
}

// describeFailures returns the message about failures that have begun.
func (s *survey) describeFailures(alerts []*cretov1.Alert, now time.Time) (subject, text string) {
	var b strings.Builder
	subject = subjectOf("Alert", alerts)
	if s.leader == nil {
		subject += " (as seen from " + s.self.Addr + ")"
		fmt.Fprintf(&b, "This is the view of node %s, which reaches no leader and %d of %d nodes, counting itself. "+
			"If only its side of the network is cut off, the other nodes still serve calls and send their own message.\n\n",
			s.self.Addr, len(s.up), len(s.self.Status.GetMembers()))
	}
	for _, a := range alerts {
		for _, f := range s.failing[a.GetKey()] {
			fmt.Fprintf(&b, "%s\nFix: %s\n", summaryOf(f), f.Fix)
			if f.Runbook != "" {
				fmt.Fprintf(&b, "Runbook: docs/runbooks/%s.md\n", f.Runbook)
			}
			b.WriteString("\n")
		}
	}
	return subject, b.String() + s.footer(now) + " You get one more message when each failure ends."
}

// describeEnds returns the message about failures that have ended.
func (s *survey) describeEnds(alerts []*cretov1.Alert, now time.Time) (subject, text string) {
	var b strings.Builder
	b.WriteString("These failures have ended. They were reported as follows.\n\n")
	for _, a := range alerts {
		b.WriteString(a.GetSummary() + "\n")
		if _, node := splitKey(a.GetKey()); node != "" && !s.isMember(node) {
			b.WriteString("That node was removed from the cluster.\n")
		}
		b.WriteString("\n")
	}
	return subjectOf("Resolved", alerts), b.String() + s.footer(now)
}

// describeUnconfirmed returns the message about failures that are no longer seen, but may last.
func (s *survey) describeUnconfirmed(alerts []*cretov1.Alert, now time.Time) (subject, text string) {
	var b strings.Builder
	b.WriteString("These failures have not been seen since a restart, an election or a new key, but nothing shows that they have ended. " +
		"Check their causes. You get a new alert if one is seen again.\n\n")
	for _, a := range alerts {
		b.WriteString(a.GetSummary() + "\n\n")
	}
	return subjectOf("Unconfirmed", alerts), b.String() + s.footer(now)
}

func (s *survey) footer(now time.Time) string {
	return fmt.Sprintf("Sent by node %s of cluster %s at %s. Run creto doctor for the current state.",
		s.self.Addr, s.self.Status.GetCluster(), now.UTC().Format("2006-01-02 15:04 UTC"))
}
