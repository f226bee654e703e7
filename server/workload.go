package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"

	"github.com/creto-systems/creto/access/workloadapi"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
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
	cfg.SubmitForToken = func(ctx context.Context, tenant nhi.ID, token *registry.Token, kind string, body []byte, addenda []nhi.Addendum) (*cretov1.Result, error) {
		event := edge.TokenEvent{Key: rand.Text(), Kind: kind, Account: token.Account, Body: body, Intent: sha256.Sum256(body), Addenda: addenda}
		return signer{s}.submitForToken(ctx, tenant, token, event)
	}
	for _, i := range s.cfg.WorkloadIssuers {
		cfg.Issuers = append(cfg.Issuers, workloadapi.Issuer{
			Tenant: i.Tenant, Issuer: i.Issuer, JWKSURL: i.JWKSURL,
			JWKSFile: path(i.JWKSFile), CAFile: path(i.CAFile), BearerTokenFile: path(i.BearerTokenFile),
		})
	}
	s.workloads = workloadapi.New(cfg)
}
