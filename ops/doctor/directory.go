package doctor

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrStopped means that no process serves a node's directory.
var ErrStopped = errors.New("is not running")

// orRestore ends a fix that needs another node.
const orRestore = "; if this is the only node, follow docs/runbooks/restore.md instead"

// Directory is what was read from a node's directory. Each error is nil if that part is usable.
type Directory struct {
	// Node has the status from the admin socket, or the reason why there is none.
	Node Node
	// Stored is a status built from the files and this machine, for a node that gave none.
	Stored *cretov1.StatusResponse
	// Roots is the node's trust bundle, and Issuer is the root that signed its certificate.
	Roots  []*x509.Certificate
	Issuer *x509.Certificate
	// Peers is the result of [ProbePeers].
	Peers []Node

	Config, Keys, SVID, CA, APITLS, BackupDirs error
	// Quarantine is the file that records corruption, if there is one.
	Quarantine string
}

// CheckDirectory checks one node, running or not.
func (r *Report) CheckDirectory(d Directory) {
	n := d.Node
	for _, part := range []struct {
		check string
		err   error
		fix   string
	}{
		{"config", d.Config, fmt.Sprintf("copy the node's settings from `creto setup` again, or correct the file; then run `creto config check %s`", filepath.Join(n.Dir, "node.yaml"))},
		{"keys", d.Keys, "run this command as the node's user; key files need mode 0600 (`chmod 600`); if a key is lost, wipe the host and run `creto setup FILE --replace HOST` (without setup: `creto cluster join`)" + orRestore},
		{"certificate", d.SVID, fmt.Sprintf("check the owner and mode of the files, then run `creto cluster renew %s --ca-dir CA`", n.Dir)},
		{"ca", d.CA, "point `ca_dir` in node.yaml at a readable copy of the cluster's CA"},
		{"api_tls", d.APITLS, "set `api_tls.cert` and `api_tls.key` to a PEM certificate and its key"},
		{"backup", d.BackupDirs, fixBackupDir},
	} {
		if part.err != nil {
			r.check(part.check, "", n).fail(part.fix, "%v", part.err)
		}
	}
	if d.Quarantine != "" {
		r.check("disk", "retake-state", n).fail(fmt.Sprintf("check the disk, then run `creto recover retake --dir %s` or replace the node; if its log is corrupt and it is the only voter, run `creto recover prepare`"+orRestore, n.Dir),
			"the node found corrupt data and cannot start; see %s", d.Quarantine)
	} else {
		// Opening the store would lock it, and keep the node from starting.
		r.check("data", "", n).skip("this command does not read the stored data; the node reads it all a minute after each start and then daily, and stops if it is corrupt")
	}
	if d.Stored == nil {
		return
	}
	switch c := r.check("node", "node-down", n); {
	case n.Status != nil:
		if !r.checkIsolation(d) {
			r.checkQuorum(n.Status)
		}
		r.checkRunning(n, n.Status)
		if r.checkServed(n.Status) {
			r.checkArchiveReads(n)
		}
	case errors.Is(n.Err, ErrStopped):
		c.warn("start it with `systemctl start creto`; `journalctl -u creto` shows why it stopped", "%v", n.Err)
	default:
		c.warn("run this command as the node's user, with `listen.admin` enabled; if the node hangs, run `systemctl restart creto`",
			"only its files were checked: %v", n.Err)
	}
	if n.Status == nil {
		n.Status = d.Stored
	}
	r.checkHost(n, n.Status)
	r.checkNodeReplacement(d)
	switch c := r.check("renewal", "certificate-expires", n); {
	case d.Stored.GetHasCa():
		c.ok("the node has the CA and renews its certificate, also at startup")
	case d.Stored.GetCaExpiresNs() != 0:
		c.warn(fixNoCA, "the node has no CA, so its certificate is renewed only while another running node has it")
	}
	if d.Stored.GetBackup() == nil && n.Status.GetBackup() == nil &&
		d.Stored.GetRemoteBackup() == nil && n.Status.GetRemoteBackup() == nil {
		r.check("backup", "backup", n).warn(fixNoSchedule, "the node takes no scheduled backups")
	}
}
