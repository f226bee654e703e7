package server

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// acts are the recorded calls of a method, as the system log has them.
func (c *cluster) acts(cc *grpc.ClientConn, method string) (out []ledger.ActBody) {
	c.t.Helper()
	var system nhi.ID
	var r *cretov1.ListEventsResponse
	eventually(c.t, "a leader that answers", func() bool {
		var err error
		r, err = cretov1.NewEventServiceClient(cc).ListEvents(c.t.Context(), &cretov1.ListEventsRequest{
			Tenant: system[:], Filter: &cretov1.EventFilter{Kind: ledger.KindAct}, WithPayload: true,
		})
		if err != nil && status.Code(err) != codes.Unavailable {
			c.t.Fatal(err)
		}
		return err == nil
	})
	for _, e := range r.GetEvents() {
		ev, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			c.t.Fatal(err)
		}
		var b ledger.ActBody
		if err := canon.Unmarshal(ev.Body, &b); err != nil {
			c.t.Fatal(err)
		}
		if b.Method == method {
			out = append(out, b)
		}
	}
	return out
}

// Whatever an administrator asks of a cluster is a leaf of the system log before it takes effect: every method that changes
// something says how, every one that has no signed event of its own is recorded, and without a quorum, when nothing can be
// recorded, nothing is done.
func TestEveryAdminActIsALeafFirst(t *testing.T) {
	lane.Integration(t)
	for method, r := range methods {
		// All of a cluster's actions are for administrators and members to answer for, but looking at its status.
		changes := strings.HasPrefix(string(r.action), "cluster.") && r.action != roles.ClusterStatus || method == cretov1.ClusterService_Join_FullMethodName
		if changes != (r.act != noAct) {
			t.Errorf("%s: action %s is recorded: %t", method, r.action, r.act != noAct)
		}
	}
	c := startDev(t, DevConfig{})
	admin := c.dial(0, "", true)
	clock := cretov1.NewClusterServiceClient(admin)

	// Recorded by the node that was asked, with who asked.
	if _, err := clock.SetClock(t.Context(), &cretov1.SetClockRequest{AdvanceNs: int64(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	if got := c.acts(admin, cretov1.ClusterService_SetClock_FullMethodName); len(got) != 1 || got[0].By != c.Admin || got[0].Request == (nhi.Digest{}) {
		t.Errorf("set clock: got acts %v, want one by %s", got, c.Admin)
	}
	for i := range c.Servers() {
		_, err := cretov1.NewClusterServiceClient(c.dial(i, "", true)).TransferLeadership(t.Context(), &cretov1.TransferLeadershipRequest{})
		if err != nil && status.Code(err) != codes.Unavailable {
			t.Errorf("transfer leadership: %v", err)
		}
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	if got := c.acts(admin, cretov1.ClusterService_TransferLeadership_FullMethodName); len(got) == 0 || got[0].By != c.Admin {
		t.Errorf("transfer leadership: got acts %v, want some by %s", got, c.Admin)
	}
	// What is refused before it is an act leaves no leaf.
	if _, err := clock.SetClock(t.Context(), &cretov1.SetClockRequest{AdvanceNs: -1}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("clock backwards: got %v, want invalid", err)
	}
	nobody := cretov1.NewClusterServiceClient(c.dial(0, c.ReadToken, false))
	if _, err := nobody.SetClock(t.Context(), &cretov1.SetClockRequest{AdvanceNs: 1}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("clock by a token: got %v, want denied", err)
	}
	envelope := func() *cretov1.Envelope {
		return c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberRemove, Node: c.Servers()[2].ID()}))
	}

	// A backup and a renewed certificate are acts like the others, and are recorded by whom they were asked.
	if err := backUp(t.Context(), admin); err != nil {
		t.Errorf("backup: %v", err)
	}
	if got := c.acts(admin, cretov1.MaintenanceService_Backup_FullMethodName); len(got) != 1 || got[0].By != c.Admin {
		t.Errorf("backup: got acts %v, want one by %s", got, c.Admin)
	}
	own := datadir.SVIDFiles(filepath.Join(c.dirs[0], datadir.SVIDDir))
	if _, err := c.renew(0, own, nil); err != nil {
		t.Errorf("renew: %v", err)
	}
	if got := c.acts(admin, cretov1.ClusterService_Renew_FullMethodName); len(got) != 1 || got[0].By != c.Servers()[0].ID() {
		t.Errorf("renew: got acts %v, want one by node %s", got, c.Servers()[0].ID())
	}

	// One node of three is no quorum.
	survivor := c.Servers()[0]
	for i := 1; i <= 2; i++ {
		if err := c.StopNode(i); err != nil {
			t.Fatal(err)
		}
	}
	before, voters, level := c.Clock.Now(), len(survivor.raft.State().Servers), c.level(survivor)
	without := map[string]func(context.Context) error{
		cretov1.ClusterService_SetClock_FullMethodName: func(ctx context.Context) error {
			return second(clock.SetClock(ctx, &cretov1.SetClockRequest{AdvanceNs: int64(240 * time.Hour)}))
		},
		cretov1.ClusterService_TransferLeadership_FullMethodName: func(ctx context.Context) error {
			return second(clock.TransferLeadership(ctx, &cretov1.TransferLeadershipRequest{}))
		},
		cretov1.ClusterService_Drain_FullMethodName: func(ctx context.Context) error {
			return second(clock.Drain(ctx, &cretov1.DrainRequest{}))
		},
		cretov1.ClusterService_ChangeMember_FullMethodName: func(ctx context.Context) error {
			return second(clock.ChangeMember(ctx, &cretov1.ChangeMemberRequest{Envelope: envelope()}))
		},
		cretov1.ClusterService_Join_FullMethodName: func(ctx context.Context) error {
			return second(clock.Join(ctx, &cretov1.JoinRequest{Token: "creto-join-00", Role: "voter", NodeId: make([]byte, 16)}))
		},
		cretov1.ClusterService_Renew_FullMethodName: func(ctx context.Context) error {
			_, csr, err := tlsRequest(rand.Reader)
			if err != nil {
				return nil
			}
			return second(cretov1.NewClusterServiceClient(c.dialAs(0, survivor.source, "", true)).Renew(ctx, &cretov1.RenewRequest{Csr: csr}))
		},
		cretov1.LogKeyService_PrepareLogKey_FullMethodName: func(ctx context.Context) error {
			return second(cretov1.NewLogKeyServiceClient(admin).PrepareLogKey(ctx, &cretov1.PrepareLogKeyRequest{}))
		},
		cretov1.CertificateService_ChangeCA_FullMethodName: func(ctx context.Context) error {
			envelope := c.adminRequest(string(certs.Add), survivor.source.Bundle().PEM())
			return second(cretov1.NewCertificateServiceClient(admin).ChangeCA(ctx, &cretov1.ChangeCARequest{Envelope: envelope}))
		},
		cretov1.CertificateService_RenewAdmin_FullMethodName: func(ctx context.Context) error {
			_, _, err := c.certAdmin().Renew(ctx, admin, c.adminSource().SVID(), false)
			return err
		},
		cretov1.MaintenanceService_Backup_FullMethodName: func(ctx context.Context) error { return backUp(ctx, admin) },
		cretov1.MaintenanceService_Finalize_FullMethodName: func(ctx context.Context) error {
			order := c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level + 1}))
			return second(cretov1.NewMaintenanceServiceClient(admin).Finalize(ctx, &cretov1.FinalizeRequest{Envelope: order}))
		},
		cretov1.RemoteBackupService_WriteRemoteBackup_FullMethodName: func(ctx context.Context) error {
			return second(cretov1.NewRemoteBackupServiceClient(admin).WriteRemoteBackup(ctx, &cretov1.WriteRemoteBackupRequest{}))
		},
	}
	for method, r := range methods {
		if _, ok := without[method]; ok != (r.act != noAct) {
			t.Errorf("%s is an administrative act (%t), and is tried without a quorum (%t)", method, r.act != noAct, ok)
		}
	}
	for method, act := range without {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		err := act(ctx)
		cancel()
		if err == nil {
			t.Errorf("%s without a quorum: it was done", method)
		}
	}
	if got := c.Clock.Now(); got.Sub(before) > time.Hour {
		t.Errorf("the clock went from %v to %v without a leaf", before, got)
	}
	if got := len(survivor.raft.State().Servers); got != voters {
		t.Errorf("got %d servers without a leaf, want %d", got, voters)
	}
	if survivor.drains.On() {
		t.Error("the node was drained without a leaf")
	}
	if got := c.level(survivor); got != level {
		t.Errorf("level %d is active without a leaf, want %d", got, level)
	}
}

// level is the active level that a node has applied.
func (c *cluster) level(s *Server) uint32 {
	c.t.Helper()
	n, err := s.levelGate.active()
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

// backUp asks for a backup and reads it whole.
func backUp(ctx context.Context, cc *grpc.ClientConn) error {
	stream, err := cretov1.NewMaintenanceServiceClient(cc).Backup(ctx, &cretov1.BackupRequest{})
	if err != nil {
		return err
	}
	for {
		if _, err := stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// No command administers beside the log: every kind whose name says so can be signed by somebody, stands in one table of the ledger,
// and is refused from whoever may not, on the record.
func TestEveryAdminKindIsHeldAgainstItsSigner(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	token, admin := c.dial(0, c.ReadToken, false), c.dial(0, "", true)
	human, humanKey := c.register(token, registry.Human)
	id, key, _ := c.newAdmin(admin)
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{}}))
	expires := time.Now().Add(time.Hour).UnixNano()
	acts := map[string]interface{ Encode() ([]byte, error) }{
		ledger.KindTenantLimits: &ledger.TenantLimitsBody{Tenant: c.Tenant, Limits: ledger.TenantLimits{Calls: 1}}, ledger.KindNodeRemove: &ledger.NodeRemoveBody{ID: c.Servers()[0].ID()},
		ledger.KindMember:       &ledger.MemberBody{Op: ledger.MemberRemove, Node: c.Servers()[0].ID()},
		ledger.KindJoinTokenAdd: &ledger.JoinTokenBody{Token: nhi.Digest{1}, Role: registry.RoleVoter, Expires: expires},
		ledger.KindReadTokenAdd: &ledger.ReadTokenBody{Token: nhi.Digest{2}}, ledger.KindReadTokenRemove: &ledger.ReadTokenBody{Token: digestOf(c.ReadToken)},
		ledger.KindRoleSet:      &ledger.RoleSetBody{ID: human, Roles: []roles.Role{roles.TenantAdmin}},
		ledger.KindRetentionSet: &ledger.RetentionBody{}, ledger.KindRetentionTerms: &ledger.TermsBody{LogDays: 1, BackupDays: 1},
		ledger.KindHoldSet: &ledger.HoldBody{ID: nhi.ID{1}, Tenant: c.Tenant, Reason: "x"}, ledger.KindHoldRelease: &ledger.HoldBody{ID: nhi.ID{1}},
		ledger.KindEraseSubject: &ledger.EraseSubjectBody{Subject: human}, ledger.KindEraseTenant: &ledger.EraseTenantBody{Tenant: c.Tenant},
		ledger.KindKEKRotate:    &ledger.KEKBody{KEK: keyring.ID{1}},
		ledger.KindTenantStrict: &ledger.TenantStrictBody{},
		ledger.KindAct:          &ledger.ActBody{Method: "/a/b"},
	}
	handover, err := verify.NewLogHandover(c.LedgerID, c.Servers()[0].identity.Keys.Log, c.Servers()[0].identity.Keys.Ed.Public().(ed25519.PublicKey))
	if err != nil {
		t.Fatal(err)
	}
	acts[ledger.KindLogKeyAdd], acts[ledger.KindLogKeyRetire] = handover, &verify.LogRetirement{Key: handover.Previous}
	elsewhere := map[string]string{
		ledger.KindTenantDelegate: "domains: TestWhoAdministers",
		ledger.KindTenantCreate:   "ledger: TestTenantCreation", ledger.KindNodeAdd: "ledger: TestNodeJoinsWithAToken", ledger.KindJoinTokenRedeem: "ledger: TestNodeJoinsWithAToken",
		ledger.KindFinalize: "ledger: TestFinalize", "admin.min_suite": "nhi/registry", "admin.tz": "meter",
		"admin.update.accept": "ledger/update: TestOneAdminCannotVoteTwice", "admin.update.enroll": "ledger/update: TestEnroll",
		ledger.KindArchiveLoss:         "ops/archive: TestWhoCanAcceptALoss",
		ledger.KindTenantMemberDefault: "ledger: TestMemberDefault",
		ledger.KindTenantTwoAdmins:     "domains: TestTwoAdminsTurnTheRuleOnAndOff",
	}
	for _, k := range c.Servers()[0].ledger.Kinds() {
		if !strings.HasPrefix(k.Name, "admin.") {
			continue
		}
		body, ok := acts[k.Name]
		if _, there := elsewhere[k.Name]; ok == there {
			t.Errorf("kind %s: tried here %t, elsewhere %t", k.Name, ok, there)
			continue
		}
		if !ok {
			continue
		}
		type log struct {
			tenant, by nhi.ID
			key        nhi.Signer
			cc         *grpc.ClientConn
		}
		logs := []log{{c.Tenant, human, humanKey, token}}
		if k.System {
			logs = []log{{nhi.ID{}, id, key, admin}}
		} else if k.Everywhere {
			logs = append(logs, log{nhi.ID{}, id, key, admin})
		}
		for _, l := range logs {
			if b, hold := body.(*ledger.HoldBody); hold {
				b.Tenant = nhi.ID{}
				if l.tenant.IsZero() {
					b.Tenant = c.Tenant
				}
			}
			if r := c.offered(l.cc, l.key, c.event(l.tenant, l.by, k.Name, body)); r.GetOutcome() != "unauthorized" || r.GetState() != cretov1.Result_STATE_SEQUENCED {
				t.Errorf("%s in log %s by who may not: got %v, want it unauthorized and on the record", k.Name, l.tenant, r)
			}
		}
	}
}

// Roles are granted on the log and hold from the next call on; who has lost one keeps no connection that it opened.
func TestRolesAreGrantedOnTheLog(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	token := c.dial(0, c.ReadToken, false)
	id, key := c.register(token, registry.Human)
	cc := c.dialMember(registry.Human, id)
	paid := c.submit(token, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.Billing}}))
	events, meter := cretov1.NewEventServiceClient(cc), cretov1.NewMeterServiceClient(cc)
	if _, err := meter.ListAccounts(t.Context(), &cretov1.ListAccountsRequest{Tenant: c.Tenant[:]}); err != nil {
		t.Errorf("billing lists accounts: %v", err)
	}
	got, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: paid.GetIndex()})
	if err != nil || len(got.GetEvent().GetLeaf()) == 0 || len(got.GetEvent().GetPayload()) != 0 {
		t.Errorf("billing gets an event: got payload %x, %v, want the leaf without it", got.GetEvent().GetPayload(), err)
	}
	restores := &cretov1.ListEventsRequest{Tenant: c.Tenant[:], Filter: &cretov1.EventFilter{Kind: ledger.KindTenantRestored}, WithPayload: true}
	if page, err := events.ListEvents(t.Context(), restores); err != nil || len(page.GetEvents()) > 0 {
		t.Errorf("billing lists restores: got %v, %v, want an empty list", page, err)
	}
	for name, err := range map[string]error{
		"payloads":  second(events.ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: c.Tenant[:], WithPayload: true})),
		"addenda":   second(events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], WithAddenda: true})),
		"a proof":   second(cretov1.NewLedgerServiceClient(cc).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: c.Tenant[:]})),
		"approvals": second(cretov1.NewOversightServiceClient(cc).ListApprovals(t.Context(), &cretov1.ListApprovalsRequest{Tenant: c.Tenant[:]})),
	} {
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("billing asks for %s: got %v, want denied", name, err)
		}
	}
	// Neither itself nor an agent grants more, and nobody takes the authority's role away.
	agent, agentKey := c.register(token, registry.Agent)
	self := &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.TenantAdmin}}
	for name, x := range map[string]struct {
		by   nhi.ID
		key  nhi.Signer
		body *ledger.RoleSetBody
	}{
		"by itself": {id, key, self}, "by an agent": {agent, agentKey, self}, "about the authority": {c.Authority, c.AuthorityKey, &ledger.RoleSetBody{ID: c.Authority, Roles: []roles.Role{}}},
		"a role of the cluster": {c.Authority, c.AuthorityKey, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.Operator}}},
	} {
		if r := c.offered(token, x.key, c.event(c.Tenant, x.by, ledger.KindRoleSet, x.body)); r.GetOutcome() == "accepted" {
			t.Errorf("roles granted %s: got %v", name, r)
		}
	}
	c.submit(token, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{}}))
	if err := second(meter.ListAccounts(t.Context(), &cretov1.ListAccountsRequest{Tenant: c.Tenant[:]})); status.Code(err) != codes.NotFound {
		t.Errorf("without roles: got %v, want not found", err)
	}
	// A tenant-admin grants in its tenant.
	c.submit(token, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindRoleSet, self))
	c.submit(token, key, c.event(c.Tenant, id, ledger.KindRoleSet, &ledger.RoleSetBody{ID: agent, Roles: []roles.Role{roles.Auditor}}))
	// Read tokens may be narrower than the tenant.
	const narrow = "creto-read-narrow"
	c.submit(token, c.AuthorityKey, c.event(c.Tenant, c.Authority, ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: digestOf(narrow), Roles: []roles.Role{roles.Approver}}))
	by := c.dial(0, narrow, false)
	if err := second(cretov1.NewOversightServiceClient(by).ListApprovals(t.Context(), &cretov1.ListApprovalsRequest{Tenant: c.Tenant[:]})); err != nil {
		t.Errorf("an approver's token lists approvals: %v", err)
	}
	if err := second(cretov1.NewMeterServiceClient(by).ListAccounts(t.Context(), &cretov1.ListAccountsRequest{Tenant: c.Tenant[:]})); status.Code(err) != codes.PermissionDenied {
		t.Errorf("an approver's token lists accounts: got %v, want denied", err)
	}
}

// Who runs the cluster sees that tenants have events and not what is in them; an admin that only audits changes nothing, not by
// calls and not by signed events.
func TestAdminRoles(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	admin := c.dial(0, "", true)
	events := cretov1.NewEventServiceClient(admin)
	got, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:]})
	if err != nil || len(got.GetEvent().GetLeaf()) == 0 || len(got.GetEvent().GetPayload()) != 0 {
		t.Errorf("an operator gets an event: got payload %x, %v, want the leaf without it", got.GetEvent().GetPayload(), err)
	}
	if err := second(events.ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: c.Tenant[:], WithPayload: true})); status.Code(err) != codes.PermissionDenied {
		t.Errorf("an operator lists payloads: got %v, want denied", err)
	}
	if err := second(events.ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: make([]byte, 16), WithPayload: true})); err != nil {
		t.Errorf("an operator reads the system log: %v", err)
	}
	id, key, cc := c.newAdmin(admin)
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.Auditor}}))
	service := cretov1.NewClusterServiceClient(cc)
	if err := second(service.Status(t.Context(), &cretov1.StatusRequest{})); err != nil {
		t.Errorf("a cluster's auditor asks for the status: %v", err)
	}
	if err := second(service.SetClock(t.Context(), &cretov1.SetClockRequest{AdvanceNs: 1})); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a cluster's auditor sets the clock: got %v, want denied", err)
	}
	if err := second(cretov1.NewEventServiceClient(cc).ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: c.Tenant[:]})); status.Code(err) != codes.NotFound {
		t.Errorf("a cluster's auditor reads a tenant: got %v, want not found", err)
	}
	for kind, body := range map[string]interface{ Encode() ([]byte, error) }{
		ledger.KindJoinTokenAdd: &ledger.JoinTokenBody{Token: nhi.Digest{1}, Role: registry.RoleVoter, Expires: time.Now().Add(time.Hour).UnixNano()},
		ledger.KindRoleSet:      &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.Operator, roles.Security}},
		registry.KindSuspend:    &registry.StatusBody{ID: c.Admin, Reason: "mutiny"},
	} {
		if r := c.offered(admin, key, c.event(nhi.ID{}, id, kind, body)); r.GetOutcome() != "unauthorized" {
			t.Errorf("%s signed by a cluster's auditor: got %v, want unauthorized", kind, r)
		}
	}
	// Who grants keeps the role to do so.
	if r := c.offered(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindRoleSet, &ledger.RoleSetBody{ID: c.Admin, Roles: []roles.Role{roles.Operator}})); r.GetOutcome() == "accepted" {
		t.Errorf("an admin gave up its own role: got %v", r)
	}
}
