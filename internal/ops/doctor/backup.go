package doctor

import (
	"slices"
	"time"
)

const (
	// backupGrace keeps very short backup intervals from being reported as overdue.
	backupGrace = time.Minute

	fixNoSchedule = "set `backup.dir` and `backup.keyring_dir` in node.yaml and restart the node"
	fixBackupDir  = "make sure that `backup.dir` and `backup.keyring_dir` exist, have free space and are writable by the node (`ReadWritePaths` under systemd)"
)

func (r *Report) checkSchedules(up []Node) {
	if slices.ContainsFunc(up, current) && !slices.ContainsFunc(up, func(n Node) bool { return n.Status.GetBackup() != nil }) {
		r.check("backup", "backup", Node{}).warn(fixNoSchedule, "no responding node takes scheduled backups")
	}
}

// checkBackup uses the threshold of the alert CretoBackupOld.
func (r *Report) checkBackup(n Node) {
	b := n.Status.GetBackup()
	if b == nil {
		return
	}
	c := r.check("backup", "backup-old", n)
	every, age := time.Duration(b.GetEveryNs()), r.Now.Sub(time.Unix(0, b.GetLastNs()))+n.ClockOffset
	newest, overdue := "there is no backup yet", false
	if b.GetLastNs() != 0 {
		newest, overdue = "the newest backup is "+span(age)+" old", age > every+max(every/2, backupGrace)
	}
	fix := fixBackupDir
	if n.Status.GetLeaderId() == "" {
		fix = "a backup needs a running node and a leader (`systemctl start creto`); also " + fix
	}
	switch {
	case b.GetError() != "" && (overdue || b.GetLastNs() == 0):
		c.fail(fix, "%s; the last attempt failed: %s", newest, b.GetError())
	case b.GetError() != "":
		c.warn(fix, "%s, but the last attempt failed: %s", newest, b.GetError())
	case overdue:
		c.fail(fix, "%s, but `backup.every` is %s", newest, span(every))
	case b.GetLastNs() == 0:
		c.warn("wait for the first one, which the node starts once the cluster has a leader, or run `creto cluster backup`", "%s", newest)
	default:
		c.ok("%s: %s", newest, b.GetLastFile())
	}
	c = r.check("keyring", "backup", n)
	if !b.GetKeyring() {
		c.warn("set `backup.keyring_dir` in node.yaml and restart the node", "is not backed up, so a restore would lose names and other addenda")
	}
	if overdue := b.GetOverdueKeyrings(); overdue > 0 {
		c.fail("delete the keyrings that are older than the backup days of `creto retention show`",
			"files in `backup.keyring_dir` past the erasure deadline: %d", overdue)
	}
}
