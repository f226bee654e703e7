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

// FixNoArchive is for a ledger that refers to an archive which its settings lack.
const FixNoArchive = "set `archive` to its former URL again; if its objects are gone, set an empty location, and run `creto ledger archive --accept-loss`"

// checkArchiveReads reports whether a node can read the events that have left it.
func (r *Report) checkArchiveReads(n Node) (readable bool) {
	st := n.Status.GetArchive()
	if st.GetReadError() == "" {
		return true
	}
	fix := "give this node access to the `archive`, or restore the object from a replica or an earlier version"
	if st.GetUrl() == "" {
		fix = FixNoArchive
	}
	r.check("archive", "archive", n).fail(fix, "cannot read archived events: %s", st.GetReadError())
	return false
}

// checkArchive checks that the nodes have the same archive settings and can read it, that no object
// is missing, and that the leader keeps up.
func (r *Report) checkArchive(up []Node, view *cretov1.StatusResponse) {
	c, addrs := r.check("archive", "archive", Node{}), map[string][]string{}
	readable := true
	for _, n := range up {
		readable = r.checkArchiveReads(n) && readable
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
	case st == nil, st.GetUrl() == "" && !readable:
		return
	case view.GetLeaderId() != view.GetNodeId():
		c.skip("only the leader knows the archive's progress, and it did not respond")
		return
	case st.GetMissingObjects() > 0:
		c.fail("restore them from a replica or an earlier version; `creto verify DIR` on a copy of the archive names them all; "+
			"if no copy exists, a tenant admin runs `creto ledger archive --accept-loss`",
			"objects missing from %s: %d, including %s", st.GetUrl(), st.GetMissingObjects(), st.GetFirstMissing())
	case st.GetColdObjects() > 0:
		c.fail("remove the lifecycle rule, restore the objects, copy them to a class such as STANDARD, and run `creto ledger archive`",
			"objects in %s that need a restore before a read: %d, including %s", st.GetUrl(), st.GetColdObjects(), st.GetFirstCold())
	case st.GetLostObjects() > 0:
		c.warn("if a copy turns up, put the objects back and run `creto ledger archive`",
			"objects lost from %s, as an admin has accepted: %d; their events or signatures cannot be read", st.GetUrl(), st.GetLostObjects())
	case st.GetCheckedNs() == 0:
		c.skip("the leader has not confirmed yet that the archived objects exist")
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
	case st.GetUrl() == "":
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
