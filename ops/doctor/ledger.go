package doctor

import (
	"slices"
	"strings"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Beyond these thresholds, which the Prometheus alerts have too, a delay is a fault.
const (
	LateEpochs      = 10
	WitnessFailures = 5
)

// stopsWork says what the clusters from setup refuse without certified time.
const stopsWork = "votes and claims are refused, and in a strict tenant also model calls, supervised tool calls and logins"

var fixTime = "fix any `key` failure first; otherwise synchronize a majority of the clocks (`chronyc tracking`), or " + fixSetting("time.max_error")

// checkTime checks that the cluster certifies its time.
func (r *Report) checkTime(up []Node, view *cretov1.StatusResponse) {
	quality, _, _ := strings.Cut(view.GetTimeQuality(), " ")
	c := r.check("clock", "time-not-certified", Node{})
	never := quality == "CARRIED" && view.GetTime().GetCertificate() == 0
	// Time is also carried for a moment after each election, which a gateway waits out.
	lasting := quality == "STALE" || quality == "CARRIED" && slices.ContainsFunc(up, hasClusterError)
	ahead := time.Duration(view.GetTimeNs() - view.GetSystemTimeNs())
	switch {
	case quality == "TAINTED":
		r.check("clock", "time-tainted", Node{}).fail("correct the clocks, then have two admins run `creto cluster untaint INDEX` with the index from `creto cluster status`",
			"time is TAINTED: %s", stopsWork)
	case (never || lasting) && member(view, view.GetLeaderId()).GetImpairment() == "disk_full":
		r.check("clock", "disk-full", Node{}).consequence().fail(fixDisk, "time is not certified because no available voter has disk space above its reserve")
	case view.GetSystemTimeNs() != 0 && ahead > time.Minute && !view.GetTest():
		c.fail("if the clocks are right, wait: the ledger's time never goes back; otherwise correct them (`chronyc tracking`)",
			"the ledger's time is %s ahead of the clocks, as after they were set forward and back; until %s, %s", span(ahead), date(time.Unix(0, view.GetTimeNs())), stopsWork)
	case never:
		c.fail(fixTime, "time has not been certified yet")
	case lasting:
		c.fail(fixTime, "time is %s: %s", quality, stopsWork)
	}
}

// checkLog checks that checkpoints are published and witnessed.
func (r *Report) checkLog(view *cretov1.StatusResponse) {
	if sealed, published := view.GetEpoch(), view.GetPublishedEpoch(); sealed > published+LateEpochs {
		r.check("log", "publishing-stalled", Node{}).fail("open `listen.grpc` between all voters; they exchange cosignatures there",
			"%d epochs are sealed but not published", sealed-published)
	}
	for _, w := range view.GetWitnesses() {
		switch {
		case w.GetFailures() >= WitnessFailures:
			r.check("log", "witness-fails", Node{}).warn("check the witness's URL and key in the `witness.policy` file",
				"witness %s has failed %d times in a row", w.GetName(), w.GetFailures())
		case w.GetFailures() == 0 && w.GetProblem() != "": // it has answered, and knows more than the ledger
			r.check("log", "publishing-held", Node{}).fail("compare the witness's checkpoint with `creto ledger checkpoint`; the ledger may have been rolled back",
				"publishing is blocked: %s", w.GetProblem())
		}
	}
}
