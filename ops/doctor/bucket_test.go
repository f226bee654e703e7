package doctor

import (
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestBuckets(t *testing.T) {
	for want, result := range map[string]*string{
		"ok: not checked: backups": nil,
		"ok: backups: writes":      new(""),
		"warning: backups: denied": new("denied"),
	} {
		var r Report
		r.CheckBuckets(Node{Status: &cretov1.StatusResponse{
			Archive:      &cretov1.ArchiveStatus{Url: "file:///archive"},
			RemoteBackup: &cretov1.RemoteBackupStatus{Url: "s3://b", CheckError: result},
		}})
		if f := r.Findings; len(f) != 1 || !strings.HasPrefix(string(f[0].Level)+": "+f[0].Message, want) {
			t.Errorf("got %v, want only %q", f, want)
		}
	}
}
