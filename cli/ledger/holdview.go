package ledger

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// holdView is a legal hold. JSON names are a contract.
type holdView struct {
	Hold   string         `json:"hold_id"`
	Index  cmdenv.Count   `json:"index"`
	Time   cmdenv.Instant `json:"time"`
	Reason string         `json:"reason"`
	By     string         `json:"by"`                 // authority, admins (of the cluster) or tenant-admin
	Admin  string         `json:"admin_id,omitempty"` // with tenant-admin
	// Unverified means that the event could not be read. By is then authority.
	Unverified bool `json:"by_unverified,omitempty"`

	placer string // in a table
}

// String is a hold in a table.
func (h holdView) String() string {
	return fmt.Sprintf("%s  %s  by %s  %s", h.Hold, h.Time, h.placer, h.Reason)
}

// readHold also shows a hold whose event cannot be read, as while the archive is down.
func readHold(ctx context.Context, env *cmdenv.Env, client *creto.Client, tenant []byte, h *cretov1.LegalHold) holdView {
	var admin nhi.ID
	var err error
	if !h.GetSystem() {
		admin, err = adminWhoPlaced(ctx, client, tenant, h.GetIndex())
	}
	v := holdViewOf(h, admin, err == nil)
	if err != nil {
		env.Infof("warning: cannot read who placed the hold %s: %s", v.Hold, cmdenv.Explain(err).Text())
	}
	v.placer = env.Label(names.Identity, v.placer)
	return v
}

// holdViewOf takes the result of adminWhoPlaced.
func holdViewOf(h *cretov1.LegalHold, admin nhi.ID, known bool) holdView {
	v := holdView{Hold: cmdenv.IDOf(h.GetId()), Index: cmdenv.Count(h.GetIndex()), Time: cmdenv.InstantNs(h.GetTimeNs()), Reason: h.GetReason()}
	switch {
	case h.GetSystem():
		v.By, v.placer = "admins", "the admins"
	case !known:
		v.By, v.placer = "authority", "the authority or a tenant admin"
		v.Unverified = true
	case admin.IsZero():
		v.By, v.placer = "authority", "the authority"
	default:
		v.By, v.placer = "tenant-admin", admin.String()
		v.Admin = admin.String()
	}
	return v
}

// adminWhoPlaced returns the tenant admin who placed the hold at a leaf, or zero for the authority.
func adminWhoPlaced(ctx context.Context, client *creto.Client, tenant []byte, index uint64) (nhi.ID, error) {
	info, err := cretov1.NewIdentityServiceClient(client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant})
	if err != nil {
		return nhi.ID{}, err
	}
	r, err := cretov1.NewEventServiceClient(client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index, WithoutSignature: true})
	if err != nil {
		return nhi.ID{}, err
	}
	leaf, err := verify.DecodeLeaf(r.GetEvent().GetLeaf())
	if err != nil || nhi.ID(leaf.Agent) == names.ToID(info.GetAuthorityId()) {
		return nhi.ID{}, err
	}
	return nhi.ID(leaf.Agent), nil
}
