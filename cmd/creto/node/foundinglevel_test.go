package node

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/ops/doctor"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestFoundingLevelOutlastsAnUpgrade(t *testing.T) {
	lane.Integration(t)
	supported := uint32(level.V5)
	c := startDev(t, DevConfig{Nodes: 1, edit: func(_ int, _ *datadir.Config, o *Options) { o.Level = supported }})
	if err := c.StopNode(0); err != nil {
		t.Fatal(err)
	}
	supported = level.V6
	if err := c.StartNode(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	admin := c.dial(0, "", true)
	var statusHeader, tenantHeader metadata.MD
	order := c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.V6}))
	eventually(t, "level 6", func() bool {
		_, _ = cretov1.NewMaintenanceServiceClient(admin).Finalize(t.Context(), &cretov1.FinalizeRequest{Envelope: order}) // the status tells
		st, _ := cretov1.NewClusterServiceClient(admin).Status(t.Context(), &cretov1.StatusRequest{}, grpc.Header(&statusHeader))
		return st.GetActiveLevel() == level.V6
	})
	reader := cretov1.NewIdentityServiceClient(c.dial(0, c.ReadToken, false))
	if _, err := reader.GetTenant(t.Context(), &cretov1.GetTenantRequest{Tenant: c.Tenant[:]}, grpc.Header(&tenantHeader)); err != nil {
		t.Fatal(err)
	}
	for method, header := range map[string]metadata.MD{"Status": statusHeader, "GetTenant": tenantHeader} {
		if got := doctor.FoundingLevel(header, 0); got != level.V5 {
			t.Errorf("%s: got the founding level %d, want %d", method, got, level.V5)
		}
	}
}
