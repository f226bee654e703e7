package node

import (
	"context"

	"github.com/creto-systems/creto/internal/access/workloadapi"
	"github.com/creto-systems/creto/nhi"
)

// openWorkloads wires token exchange to the node.
func (s *Server) openWorkloads() {
	path := func(name string) string {
		if name == "" {
			return ""
		}
		return s.cfg.Path(name)
	}
	cfg := workloadapi.Config{Read: accessReader(s), Submit: s.submitAsNode, Now: s.now}
	cfg.People = func(ctx context.Context, tenant nhi.ID, user string) ([]nhi.ID, error) {
		return s.names.People(ctx, tenant, user)
	}
	for _, i := range s.cfg.WorkloadIssuers {
		cfg.Issuers = append(cfg.Issuers, workloadapi.Issuer{
			Tenant: i.Tenant, Issuer: i.Issuer, JWKSURL: i.JWKSURL,
			JWKSFile: path(i.JWKSFile), CAFile: path(i.CAFile), BearerTokenFile: path(i.BearerTokenFile),
		})
	}
	s.workloads = workloadapi.New(cfg)
}
