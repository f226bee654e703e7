package doctor

import (
	"strings"
)

// CheckBuckets reports how a node's buckets behaved when it last tried them with its own credentials.
func (r *Report) CheckBuckets(n Node) {
	if st := n.Status.GetArchive(); strings.HasPrefix(st.GetUrl(), "s3:") {
		r.check("bucket", "archive", n).bucket("archive", st.CheckError)
	}
	if st := n.Status.GetRemoteBackup(); strings.HasPrefix(st.GetUrl(), "s3:") {
		r.check("bucket", "backup", n).bucket("backups", st.CheckError)
	}
}

func (c check) bucket(setting string, problem *string) {
	switch {
	case problem == nil:
		c.skip("%s: the node is stopped, or still trying the bucket", setting)
	case *problem != "":
		c.warn("fix the cause in the message; the node tries again within an hour, and when it restarts", "%s: %s", setting, *problem)
	default:
		c.ok("%s: writes, conditional writes and reads worked at the last check", setting)
	}
}
