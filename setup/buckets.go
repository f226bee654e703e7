package setup

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/hosts"
)

// checkBuckets prints what each node found when it tried its buckets. Only the nodes need
// credentials that can write.
func (s *Setup) checkBuckets(ctx context.Context) (findings []finding) {
	wait, cancel := context.WithTimeout(ctx, 5*time.Second) // for nodes that have just started
	defer cancel()
	failing := map[string][]string{} // the hosts with each problem
	for i, p := range s.hosts.Probes {
		if p.Answered() && (p.Status.GetArchive().GetUrl() != s.File.Archive || p.Status.GetRemoteBackup().GetUrl() != s.File.Backups) {
			s.Log("Bucket on %s: not checked: the node does not run with the file's archive and backups yet.", s.File.Hosts[i])
			findings = append(findings, finding{kind: unchecked})
			continue
		}
		report := bucketReport(p)
		for report.CountSkipped() > 0 && ctxtime.Sleep(wait, 250*time.Millisecond) == nil {
			p = s.hosts.Probe(ctx, p.Addr)[0]
			report = bucketReport(p)
		}
		for _, f := range report.Findings {
			if f.Level != doctor.OK {
				findings = append(findings, finding{kind: pending})
				failing[f.Message] = append(failing[f.Message], s.File.Hosts[i])
			} else if f.Skipped || s.changes > 0 {
				s.Log("Bucket on %s: %s.", s.File.Hosts[i], f.Message)
			}
			if f.Skipped {
				findings = append(findings, finding{kind: unchecked})
			}
		}
	}
	for _, message := range slices.Sorted(maps.Keys(failing)) {
		s.Print("The bucket check fails on %s: %s", strings.Join(failing[message], ", "), message)
	}
	return findings
}

func (s *Setup) checkArchive(st *cretov1.ArchiveStatus) []finding {
	if n := st.GetLostObjects(); n > 0 {
		s.Log("note: objects lost from the archive, as an admin has accepted: %d", n)
	}
	switch {
	case st.GetMissingObjects() > 0:
		s.Print("Objects missing from the archive: %d. See `creto doctor`.", st.GetMissingObjects())
	case st.GetColdObjects() > 0:
		s.Print("Objects of the archive that need a restore before a read: %d. See `creto doctor`.", st.GetColdObjects())
	case st.GetReadError() != "":
		s.Print("The leader cannot read archived events: %s. See `creto doctor`.", st.GetReadError())
	case st.GetError() != "":
		s.Print("The archive fails: %s", st.GetError())
	default:
		return nil
	}
	return []finding{{kind: pending}}
}

func bucketReport(p hosts.Probe) (report doctor.Report) {
	report.CheckBuckets(doctor.Node{Status: p.Status})
	return report
}
