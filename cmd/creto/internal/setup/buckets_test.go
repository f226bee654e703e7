//go:build unix

package setup

import (
	"net/http/httptest"
	"testing"

	"github.com/creto-systems/creto/internal/lib/bucket/buckettest"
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
