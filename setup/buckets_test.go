//go:build unix

package setup

import (
	"errors"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/bucket/buckettest"
	"github.com/creto-systems/creto/test/lane"
)

func TestSetupReportsBuckets(t *testing.T) {
	lane.E2E(t)
	t.Setenv("CRETO_BIN", newSite(t).binary) // the namespace cannot build it
	if !lane.Offline(t) {
		return
	}
	archive := httptest.NewServer(&buckettest.Store{Require: map[string]string{"X-Amz-Server-Side-Encryption": "aws:kms"}})
	t.Cleanup(archive.Close)
	backups := httptest.NewServer(&buckettest.Store{Overwrites: true})
	t.Cleanup(backups.Close)
	s := newSite(t)
	start := func() (stop func()) { // only the node has credentials
		t.Setenv("AWS_ACCESS_KEY_ID", "node")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
		defer t.Setenv("AWS_ACCESS_KEY_ID", "")
		return s.start("node1", 0)
	}
	s.edit("admins:", "archive: s3://history?endpoint="+archive.URL+"\nbackups: s3://backups?endpoint="+backups.URL+"\nadmins:")
	s.run(succeeds)
	stop := start()
	s.run("check fails on .*archive: .*"+buckettest.Denial, "backups: the store ignores conditional writes", "Wrote the backup", succeeds)

	s.edit("history?", "history?sse=aws:kms&")
	s.run("Bucket on .*not checked", succeeds)
	stop()
	start()
	s.edit("50USD", "70USD")
	s.run("archive: writes, conditional writes and reads worked", succeeds)
}

func TestHostsTryTheBucketBeforeTheInstallation(t *testing.T) {
	lane.E2E(t)
	binary := newSite(t).binary
	t.Setenv("CRETO_BIN", binary) // the namespace cannot build it
	if !lane.Offline(t) {
		return
	}
	store := httptest.NewServer(&buckettest.Store{Overwrites: true}) // which is only a warning
	t.Cleanup(store.Close)
	s := newOfflineSite(t, `case "$*" in
		*check-bucket*) echo creto-output; env -i AWS_EC2_METADATA_DISABLED=true $HOST_ENV "$HOST_CRETO" cluster check-bucket 2>&1 || true ;;
		*"tar -x"*) echo 'Installing' >&2; exit 2 ;;
		esac`)
	t.Setenv("HOST_CRETO", binary)
	s.edit("admins:", "backups: s3://backups?endpoint="+store.URL+"\nadmins:")
	const installs = "error: 127.0.0.1: Installing"
	// firstRun continues in each case, because the node can have access that the check lacks.
	firstRun := func(want ...string) string {
		t.Helper()
		s.must(errors.Join(os.RemoveAll(s.path("creto.recovery")), os.RemoveAll(s.path("cluster"))))
		return s.do(overSSH, append(want, installs)...)
	}
	firstRun("warning: .*backups is .* 127.0.0.1.* cannot use this bucket: .*no AWS credentials", "(?s)/etc/creto/bucket.env.*copy node1")
	t.Setenv("HOST_ENV", "AWS_ACCESS_KEY_ID=node AWS_SECRET_ACCESS_KEY=secret")
	if out := firstRun(); strings.Contains(out, "cannot use this bucket") || strings.Contains(out, "`backups` was not checked") {
		t.Error("setup warns of a bucket that works")
	}
	t.Setenv("HOST_CRETO", "/bin/false") // as a release without the command
	firstRun("warning: the access of 127.0.0.1.* to `backups` was not checked")
}
