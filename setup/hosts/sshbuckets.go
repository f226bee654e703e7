package hosts

import (
	"context"
	"strings"
)

const (
	// bucketEnvFile has a host's credentials for the buckets. The packages' systemd unit reads it.
	bucketEnvFile = "/etc/creto/bucket.env"
	// bucketProblem starts the line of `creto cluster check-bucket` about a bucket that fails.
	bucketProblem = "creto: cannot use the bucket: "
	bucketWorks   = "The bucket works."
)

// checkBuckets has new hosts try the S3 buckets. It only warns, because a node can still get access
// that the check lacks, as from a unit of the operator's own or a role that is attached later.
func (d *sshDriver) checkBuckets(ctx context.Context, hosts []int) {
	failed := false
	for _, bucket := range []struct{ key, url string }{{"archive", d.File.Archive}, {"backups", d.File.Backups}} {
		if !strings.HasPrefix(bucket.url, "s3:") {
			continue
		}
		for _, i := range hosts {
			out, err := d.ssh(ctx, i, d.checkBucketCommand(), strings.NewReader(bucket.url))
			if err != nil {
				out = err.Error()
			}
			if _, problem, fails := strings.Cut(out, bucketProblem); fails {
				problem, _, _ = strings.Cut(problem, "\n")
				d.Log("warning: %v", d.File.ErrorAt(bucket.key, "%s cannot use this bucket: %s", d.File.Hosts[i], problem))
				failed = true
			} else if !strings.Contains(out, bucketWorks) {
				d.Log("warning: the access of %s to `%s` was not checked, because the check did not run there: %.200q", d.File.Hosts[i], bucket.key, out)
			}
		}
	}
	if failed {
		d.Log("warning: unless the nodes get access in another way, they cannot write there. "+
			"A host needs an instance role, or credentials in %s; see docs/operations/buckets.md.", bucketEnvFile)
	}
}

// checkBucketCommand runs the package's program, without installing it, in the environment that the
// unit and its drop-ins will give the node.
func (d *sshDriver) checkBucketCommand() string {
	statements := []string{`c=$(command -v creto) || true`}
	if p := d.pkg; p != nil {
		statements = []string{
			p.setPath(), `t=$(mktemp -d $p.XXXXXX)`, `trap "rm -rf $t" EXIT`, `c=$t/usr/bin/creto`, `{ ` + p.extract + `; } 2>&1 || exit 0`,
		}
	}
	return d.asRoot(append(statements,
		`set -- -p Environment=HOME=`+hostDir+` -p EnvironmentFile=-`+bucketEnvFile,
		`for f in /etc/systemd/system/creto.service.d/*.conf; do test -f "$f" || continue; `+
			`while read -r l || test -n "$l"; do case $l in Environment=* | EnvironmentFile=*) set -- "$@" -p "$l" ;; esac; done <"$f"; done`,
		`systemd-run --quiet --collect --pipe --wait "$@" "$c" cluster check-bucket 2>&1 || true`)...)
}
