package doctor

import (
	"time"

	"github.com/creto-systems/creto/ledger/timecert"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxClockOffset is the tolerated difference between a node's clock and the caller's.
const maxClockOffset = time.Second

// checkHost checks a node's clock, disk, certificates and backups. view is the status that has the
// latest result of the leader's clock check.
func (r *Report) checkHost(n Node, view *cretov1.StatusResponse) {
	if r.checkNodeKey(n, view) {
		r.checkClock(n, view.GetTime().GetClocks())
	}
	r.checkDisk(n)
	r.checkCapacity(n)
	r.checkCertificates(n)
	r.checkVaultTokens(n)
	r.CheckKEKs(n)
	r.checkBackup(n)
	r.CheckBuckets(n)
}

func (r *Report) checkClock(n Node, clocks []*cretov1.ClockState) {
	c, t := r.check("clock", "clock-disagrees", n), n.Status.GetTime()
	if t == nil {
		return
	}
	var own *cretov1.ClockState
	leaps := map[string]int{}
	for _, clock := range clocks {
		if clock.GetNodeId() == n.ID {
			own = clock
		}
		leaps[clock.GetLeap()]++
	}
	const fixSources = "check the time sources with `chronyc sources`, and let the daemon slew the clock"
	bound := time.Duration(t.GetOwnMaxErrorNs())
	switch state := own.GetState(); {
	case state == "outvoted":
		c.fail(fixSources, "disagrees with the majority of the voters' clocks")
	case bound > time.Duration(timecert.MaxClockError):
		c.warn("start a time daemon such as chrony; if the host keeps the time without telling the kernel, "+fixSetting("time.max_error: 100ms"),
			"may be off by %s, so it does not count toward consensus time (limit %s)", span(bound), span(time.Duration(timecert.MaxClockError)))
	case t.GetOwnStepped() || state == "stepped":
		c.warn("wait a minute; limit `makestep` in chrony.conf to startup", "was stepped within the last minute")
	case state != "" && state != "agrees":
		c.consequence().warn("open `listen.grpc` between this node and the leader", "was %s in the leader's last check", state)
	case n.ClockOffset > maxClockOffset:
		c.warn(fixSources+"; this machine's clock may be the wrong one", "is %s ahead of this machine's clock", span(n.ClockOffset))
	case n.ClockOffset < -maxClockOffset:
		c.warn(fixSources+"; this machine's clock may be the wrong one", "is %s behind this machine's clock", span(n.ClockOffset))
	default:
		c.ok("error bound %s", span(bound))
	}
	if leaps["smear"] > 0 && leaps["step"] > 0 {
		r.check("clock", "node-not-ready", Node{}).fail("use time sources that treat leap seconds alike, and "+fixSetting("time.leap"),
			"some voters smear leap seconds and others step")
	}
}

const fixDisk = "grow the volume, or remove unrelated files or old backups (`df -h`); never delete files under raft/, state/ or local/"

// checkDisk uses the thresholds of the alerts CretoDiskFull and CretoDiskFilling.
func (r *Report) checkDisk(n Node) {
	free, reserve := n.Status.GetDiskFreeBytes(), n.Status.GetDiskReserveBytes()
	switch c := r.check("disk", "disk-filling", n); {
	case free == 0 && reserve == 0: // not measured on this platform
	case free < reserve:
		r.check("disk", "disk-full", n).fail(fixDisk, "%s free, below the reserve of %s: the node rejects events while it leads", size(free), size(reserve))
	case free < 2*reserve:
		c.warn(fixDisk, "%s free; the node rejects events below %s", size(free), size(reserve))
	default:
		c.ok("%s free", size(free))
	}
}

// capacityDays leaves time to order a disk, or to set up an archive.
const capacityDays = 30

const fixGrowth = "set `archive` and `keep_local` in creto.yaml, or lower `keep_local`, so that old events leave the nodes"

// checkCapacity reports the node's forecast for its disk.
func (r *Report) checkCapacity(n Node) {
	growth, days := n.Status.GetDiskGrowthBytes(), n.Status.GetDiskDaysLeft()
	switch c := r.check("capacity", "disk-filling", n); {
	case growth == 0:
	case days < capacityDays:
		c.warn(fixGrowth+"; or move to a larger disk",
			"the disk will be full by %s: it fills by %s a day", r.Now.UTC().AddDate(0, 0, int(days)+1).Format(time.DateOnly), size(growth))
	default:
		c.ok("the disk lasts %d more days at %s a day", days, size(growth))
	}
}
