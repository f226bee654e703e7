package server

import (
	"context"
	"crypto/rand"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// setupHost implements changeapi.SetupHost.
type setupHost struct{ s *Server }

func (h setupHost) Tenant() nhi.ID             { return h.s.cfg.Inference.Tenant }
func (h setupHost) Bundle() []byte             { return h.s.source.Bundle().PEM() }
func (h setupHost) DigestKey() ([]byte, error) { return h.s.opt.SetupDigestKey() }

// Finalize signs the order for each level with the node's key.
func (h setupHost) Finalize(ctx context.Context, target uint32) error {
	s := h.s
	maintenance := &maintenanceService{s: s}
	r, err := maintenance.Finalize(ctx, &cretov1.FinalizeRequest{})
	if err != nil {
		return err
	}
	for next := r.GetActiveLevel() + 1; next <= target; next++ {
		body, err := (&ledger.FinalizeBody{Level: next}).Encode()
		if err != nil {
			return err
		}
		order, err := newEvent(rand.Reader, s.identity.LedgerID, nhi.ID{}, ledger.KindFinalize, s.identity.ID, s.now(), body)
		if err != nil {
			return err
		}
		payload, err := order.Encode()
		if err != nil {
			return err
		}
		signed, err := signer{s}.sign(nhi.ID{}, [][]byte{payload}, nil)
		if err != nil {
			return err
		}
		if r, err = maintenance.Finalize(ctx, &cretov1.FinalizeRequest{Envelope: envelopes(signed)[0]}); err != nil {
			return err
		}
		if r.GetActiveLevel() != next {
			return refuse(KindConflict, "the order for feature level %d was refused: %s", next, r.GetResult().GetOutcome())
		}
	}
	return nil
}

// isAdminLogin reports whether a token is the live login of an admin of setup's tenant.
func (h setupHost) isAdminLogin(token []byte) bool {
	tenant, id, ok := registry.ParseToken(string(token))
	if !ok || h.s.opt.SetupDigestKey == nil || tenant != h.Tenant() || !h.s.tokenRoles(tenant, token).Has(roles.TenantAdmin) {
		return false
	}
	stored, err := h.s.tokens.LocalAgent(tenant, id)
	return err == nil && authn.RoleTokenRoles(stored).Has(roles.TenantAdmin)
}

// overCluster is inCluster for a call about the cluster or the system log. A login that can run setup
// reads both, as an auditor of the cluster does.
func (g *guard) overCluster(c caller) roles.Set {
	held := g.inCluster(c)
	if held == 0 && c.token != nil && g.runsSetup != nil && g.runsSetup(c.token) {
		return roles.SetOf(roles.Auditor)
	}
	return held
}
