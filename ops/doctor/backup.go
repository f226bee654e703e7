package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// backupGrace keeps very short backup intervals from being reported as overdue.
	backupGrace = time.Minute

	fixNoSchedule  = "set `backup.dir` and `backup.keyring_dir`, or `backups`, in node.yaml and restart the node"
	fixBackupDir   = "make sure that `backup.dir` and `backup.keyring_dir` exist, have free space and are writable by the node (`ReadWritePaths` under systemd)"
	fixOffHost     = "set `backups` to `s3://BUCKET/PREFIX` or to a directory on shared storage, in creto.yaml or in every node.yaml"
	fixRolledBack  = "stop the nodes, and restore the newest backup, as with `creto setup FILE --restore newest`; the runbook also says how to keep this state"
	fixReplaced    = "stop these nodes (`systemctl stop creto`), and send their clients to the restored cluster; the runbook also says how to keep this one instead"
	fixCold        = "remove the bucket's lifecycle rule for the `backups` URL; then copy the objects to a class such as STANDARD, or delete those from before the newest base"
	fixOtherWriter = "stop the old nodes (`systemctl stop creto`); this cluster lacks what they have recorded since the restore"
	fixRemoteError = "fix the cause in the message, or correct `backups`; the leader keeps retrying"
)

// checkBackups checks the backups of the cluster as a whole.
func (r *Report) checkBackups(up []Node, view *cretov1.StatusResponse) {
	r.checkBackupSettings(up)
	r.checkBackupPlaces(up, view)
	if view.GetRemoteBackup() != nil && view.GetLeaderId() != view.GetNodeId() {
		r.check("backup", "backup-old", Node{}).warn("run `creto doctor` again when the leader responds",
			"remote backups were not checked: only the leader knows their state")
	}
}

func (r *Report) checkBackupSettings(up []Node) {
	addrs := map[string][]string{}
	for _, n := range up {
		url := cmp.Or(n.Status.GetRemoteBackup().GetUrl(), "none")
		addrs[url] = append(addrs[url], n.Addr)
	}
	if len(addrs) < 2 {
		return
	}
	var parts []string
	for _, url := range slices.Sorted(maps.Keys(addrs)) {
		parts = append(parts, url+" on "+strings.Join(addrs[url], ", "))
	}
	r.check("backup", "backup", Node{}).warn("apply setup's update to every node, or set the same `backups` in every node.yaml",
		"the `backups` settings differ: %s", strings.Join(parts, "; "))
}

// checkBackupPlaces warns if losing the data disks would lose every backup.
func (r *Report) checkBackupPlaces(up []Node, view *cretov1.StatusResponse) {
	var scheduled, onDataDisk, elsewhere bool
	for _, n := range up {
		// A node knows the place only once it has written or listed backups there.
		local, remote := n.Status.GetBackup(), n.Status.GetRemoteBackup()
		scheduled = scheduled || local != nil || remote != nil
		onDataDisk = onDataDisk || local.GetOnDataDisk() || remote.GetOnDataDisk()
		elsewhere = elsewhere || local.GetLastNs() != 0 && !local.GetOnDataDisk()
	}
	if remote := view.GetRemoteBackup(); remote != nil && (!remote.GetOnDataDisk() || isTrial(view)) {
		elsewhere = true // checkRemoteBackup reports if there are none
	}
	switch c := r.check("backup", "backup", Node{}); {
	case !scheduled && slices.ContainsFunc(up, current):
		c.warn(fixNoSchedule, "no responding node takes scheduled backups")
	case onDataDisk && !elsewhere:
		c.warn(fixOffHost, "backups are only on the data disks, so losing the hosts loses them too")
	}
}

// isTrial reports whether several nodes run on one machine, which may have only one file system.
func isTrial(view *cretov1.StatusResponse) bool {
	for _, m := range view.GetMembers() {
		addr, _ := netip.ParseAddrPort(m.GetRaftAddr())
		if !addr.Addr().IsLoopback() && !strings.HasPrefix(m.GetRaftAddr(), "localhost:") {
			return false
		}
	}
	return len(view.GetMembers()) > 1
}

// checkRemoteBackup checks the backups that n writes if it leads. The findings name no node,
// because the next leader takes them over.
func (r *Report) checkRemoteBackup(n Node) {
	b := n.Status.GetRemoteBackup()
	if leader := n.Status.GetLeaderId(); b == nil || leader == "" || leader != n.Status.GetNodeId() {
		return
	}
	c, every := r.check("backup", "backup-old", Node{}), time.Duration(b.GetEveryNs())
	newest, overdue := r.describeNewest(n, b.GetLastNs(), every)
	if b.GetListedNs() == 0 {
		newest = "the leader has not listed the backups yet"
	}
	kept, due := fmt.Sprintf("up to %d are kept", b.GetKeep()), "one"
	if every == backups.LogInterval {
		kept, due = "backups are continuous", "an upload"
		if b.GetLastNs() != 0 {
			newest = "a restore would lose the last " + span(max(0, r.Now.Sub(time.Unix(0, b.GetLastNs()))+n.ClockOffset))
		}
	}
	reports := func(err error) bool { return strings.HasPrefix(b.GetError(), err.Error()) }
	switch url := b.GetUrl(); {
	case reports(backups.ErrReplaced):
		r.check("backup", "backup-old", Node{}).about("replaced").fail(fixReplaced, "%s: %s; agents are refused, and no backup is written", url, b.GetError())
	case reports(backups.ErrCold):
		c.fail(fixCold, "%s: %s", url, b.GetError())
	case reports(backups.ErrOtherWriter) && !overdue && b.GetLastNs() != 0:
		c.about("writer").failing().warn(fixOtherWriter, "%s: %s; %s", url, newest, b.GetError())
	case reports(backups.ErrRolledBack):
		r.check("backup", "restore", Node{}).about("rollback").fail(fixRolledBack, "%s: %s; agents are refused, and no backup is written", url, b.GetError())
	case b.GetError() != "" && (overdue || b.GetLastNs() == 0):
		c.fail(fixRemoteError, "%s: %s; the last attempt failed: %s", url, newest, b.GetError())
	case b.GetError() != "":
		c.failing().warn(fixRemoteError, "%s: %s, but the last attempt failed: %s", url, newest, b.GetError())
	case overdue:
		c.fail("wait if a backup is running; otherwise check the leader's connection to the `backups` URL",
			"%s: %s, but %s is due every %s", url, newest, due, span(every))
	case b.GetLastNs() == 0:
		c.warn("run `creto doctor` again in a minute; the leader writes the first backup once there is a tenant", "%s: %s", url, newest)
	case b.GetOnDataDisk():
		c.ok("%s, on the leader's data disk: %s; %s", url, newest, kept)
	default:
		c.ok("%s: %s; %s", url, newest, kept)
	}
	if damaged := b.GetDamagedLogs(); len(damaged) > 0 {
		c.about("log").warn("find out what has changed it at the `backups` URL, and then put it back or delete it",
			"damaged log objects: %d, such as %s; a restore to a time between one and the next base stops before it", len(damaged), damaged[0])
	}
	if b.GetSlow() {
		c.about("interval").failing().warn(fixGrowth+"; or give the nodes a faster connection to the `backups` URL",
			"backups are no longer hourly: they take so long that one starts every %s, and a restore can lose that much", span(every))
	}
	if count := b.GetOverdueKeyrings(); count > 0 {
		r.check("keyring", "backup", Node{}).fail("let the nodes delete objects and their versions at the `backups` URL",
			"keyrings at %s past the erasure deadline: %d", b.GetUrl(), count)
	}
}

// describeNewest uses the threshold of the alerts CretoBackupOld and CretoRemoteBackupOld.
func (r *Report) describeNewest(n Node, lastNs int64, every time.Duration) (text string, overdue bool) {
	if lastNs == 0 {
		return "there is no backup yet", false
	}
	age := r.Now.Sub(time.Unix(0, lastNs)) + n.ClockOffset
	return "the newest backup is " + span(age) + " old", age > every+max(every/2, backupGrace)
}

// checkBackup checks the backups that one node writes.
func (r *Report) checkBackup(n Node) {
	r.checkRemoteBackup(n)
	b := n.Status.GetBackup()
	if b == nil {
		return
	}
	c := r.check("backup", "backup-old", n)
	every := time.Duration(b.GetEveryNs())
	newest, overdue := r.describeNewest(n, b.GetLastNs(), every)
	fix := fixBackupDir
	if n.Status.GetLeaderId() == "" {
		fix = "a backup needs a running node and a leader (`systemctl start creto`); also " + fix
	}
	switch {
	case b.GetError() != "" && (overdue || b.GetLastNs() == 0):
		c.fail(fix, "%s; the last attempt failed: %s", newest, b.GetError())
	case b.GetError() != "":
		c.failing().warn(fix, "%s, but the last attempt failed: %s", newest, b.GetError())
	case overdue:
		c.fail(fix, "%s, but `backup.every` is %s", newest, span(every))
	case b.GetLastNs() == 0:
		c.warn("wait for the first one, which the node starts once it has a vote and a leader, or run `creto cluster backup`", "%s", newest)
	default:
		c.ok("%s: %s", newest, b.GetLastFile())
	}
	// A disk that is still too small evicts again within two intervals, or has a warning of its own.
	if at := time.Unix(0, b.GetEvictedNs()); b.GetEvictedNs() != 0 && r.Now.Sub(at)+n.ClockOffset < 2*max(every, time.Hour) {
		r.check("backup", "disk-filling", n).about("space").failing().warn(
			"grow the volume, lower `backup.keep`, or move `backup.dir` to another volume",
			"deleted local backups to leave room for the ledger, last on %s", date(at))
	}
	c = r.check("keyring", "backup", n)
	if !b.GetKeyring() && n.Status.GetRemoteBackup() == nil {
		c.fail("set `backup.keyring_dir` in node.yaml and restart the node", "is backed up only to the data directory, so losing that disk loses names and other addenda")
	}
	if overdue := b.GetOverdueKeyrings(); overdue > 0 {
		c.fail("delete the keyrings that are older than the backup days of `creto retention show`",
			"files in `backup.keyring_dir` past the erasure deadline: %d", overdue)
	}
}
