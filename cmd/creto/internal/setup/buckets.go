package setup

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/internal/ops/doctor"
)

// reportBuckets prints what each node found when it tried its buckets. Only the nodes need
// credentials that can write.
func (s *Setup) reportBuckets(ctx context.Context, probes []probe, o *outcome) {
	wait, cancel := context.WithTimeout(ctx, 5*time.Second) // for nodes that have just started
	defer cancel()
	failing := map[string][]string{} // the hosts with each problem
	for i, p := range probes {
		if p.answered() && (p.status.GetArchive().GetUrl() != s.File.Archive || p.status.GetRemoteBackup().GetUrl() != s.File.Backups) {
			s.Log("Bucket on %s: not checked: the node does not run with the file's archive and backups yet.", s.File.Hosts[i])
			continue
		}
		report := p.bucketReport()
		for report.CountSkipped() > 0 && ctxtime.Sleep(wait, 250*time.Millisecond) == nil {
			p = s.probeAll(ctx, p.addr)[0]
			report = p.bucketReport()
		}
		for _, f := range report.Findings {
			if f.Level != doctor.OK {
				o.incomplete = true
				failing[f.Message] = append(failing[f.Message], s.File.Hosts[i])
			} else if f.Skipped || o.changes > 0 {
				s.Log("Bucket on %s: %s.", s.File.Hosts[i], f.Message)
			}
		}
	}
	for _, message := range slices.Sorted(maps.Keys(failing)) {
		s.Print("The bucket check fails on %s: %s", strings.Join(failing[message], ", "), message)
	}
}

func (p probe) bucketReport() (report doctor.Report) {
	report.CheckBuckets(doctor.Node{Status: p.status})
	return report
}
