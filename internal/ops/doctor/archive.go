package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxArchiveLag is the threshold of the alert CretoArchiveBehind.
const maxArchiveLag = 3 * time.Hour

// checkArchive checks that the nodes have the same archive settings and can read it, that no object
// is missing, and that the leader keeps up.
func (r *Report) checkArchive(up []Node, view *cretov1.StatusResponse) {
	c, addrs := r.check("archive", "archive", Node{}), map[string][]string{}
	readable := true
	for _, n := range up {
		if cause := n.Status.GetArchive().GetReadError(); cause != "" {
			readable = false
			r.check("archive", "archive", n).fail("give this node access to the `archive`, or restore the object from a replica or an earlier version",
				"cannot read archived events: %s", cause)
		}
		settings := archiveSettings(n.Status.GetArchive())
		addrs[settings] = append(addrs[settings], n.Addr)
	}
	if len(addrs) > 1 {
		var parts []string
		for _, settings := range slices.Sorted(maps.Keys(addrs)) {
			parts = append(parts, settings+" on "+strings.Join(addrs[settings], ", "))
		}
		c.warn("run `creto setup` and apply its updates; without setup, set the same `archive`, `keep_local` and `keep_signatures` in every node.yaml, and restart one node at a time", "settings differ: %s", strings.Join(parts, "; "))
	}

	const fixError = "fix the cause in the message; nodes keep the events, and the leader retries"
	st := view.GetArchive()
	complete := false
	switch {
	case st == nil:
		return
	case view.GetLeaderId() != view.GetNodeId():
		c.skip("only the leader knows the archive's progress, and it did not respond")
		return
	case st.GetMissingObjects() > 0:
		c.fail("restore them from a replica or an earlier version; `creto verify DIR` on a copy of the archive names them all",
			"objects missing from %s: %d, including %s", st.GetUrl(), st.GetMissingObjects(), st.GetFirstMissing())
	case st.GetCheckedNs() == 0:
		c.skip("the leader has not confirmed yet that the archived objects exist, or is too old to do so")
	default:
		complete = true
	}
	switch lag := time.Duration(st.GetLagNs()); {
	case st.GetError() != "" && lag > day:
		c.fail(fixError, "events have waited for %s: %s", span(lag), st.GetError())
	case st.GetError() != "":
		c.failing().warn(fixError, "the last attempt failed: %s", st.GetError())
	case lag > maxArchiveLag:
		c.warn("wait if the lag is falling; otherwise check the leader's load and its connection to the bucket", "the oldest event that is not archived is %s old", span(lag))
	case len(addrs) == 1 && complete && readable && st.GetCheckError() == "":
		c.ok("up to date: %s; every object existed on %s", archiveSettings(st), date(time.Unix(0, st.GetCheckedNs())))
	}
}

func archiveSettings(st *cretov1.ArchiveStatus) string {
	switch {
	case st == nil:
		return "no archive"
	case st.GetKeepLocalNs() == 0:
		return st.GetUrl() + " without keep_local"
	case st.GetKeepSignaturesNs() == 0:
		return fmt.Sprintf("%s with keep_local %dd", st.GetUrl(), daysUp(st.GetKeepLocalNs()))
	default:
		return fmt.Sprintf("%s with keep_local %dd and keep_signatures %dd", st.GetUrl(), daysUp(st.GetKeepLocalNs()), daysUp(st.GetKeepSignaturesNs()))
	}
}

// daysUp rounds nanoseconds up to days, as eviction does.
func daysUp(ns int64) int64 { return (ns + int64(day) - 1) / int64(day) }
