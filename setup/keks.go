package setup

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ops/doctor"
)

// checkKEKs prints the key-encryption keys that the nodes lack.
func (s *Setup) checkKEKs() (findings []finding) {
	for i, p := range s.hosts.Probes {
		var report doctor.Report
		report.CheckKEKs(doctor.Node{Status: p.Status})
		for _, f := range report.Findings {
			if f.Level != doctor.OK {
				s.Print("warning: %s %s. To fix it, %s.", s.File.Hosts[i], f.Message, f.Fix)
				findings = append(findings, finding{kind: pending})
			}
		}
	}
	return findings
}

// restoreKEKs follows a plan that has failed. Nodes that lack a key cannot read the tenant, so they
// get the file's settings without a plan.
func (s *Setup) restoreKEKs(ctx context.Context, cause error) error {
	if status.Code(cause) != codes.Internal || len(s.checkKEKs()) == 0 {
		return cause
	}
	before := s.changes
	if err := s.updateHosts(ctx); err != nil {
		return err
	}
	if s.changes > before {
		return errors.New("the nodes have the file's settings now, but nothing else was applied; run setup again")
	}
	return s.explainNotReady(errors.New("the nodes cannot read the tenant without that key-encryption key"))
}
