package control

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/twoadmins"
)

// TestOlderInvitationsKeepTheirEffect has an admin invite other admins before and after level 9.
func TestOlderInvitationsKeepTheirEffect(t *testing.T) {
	r := newRun(newProduct(t, level.V8), level.V8)
	p := r.p
	invite := func(id nhi.ID) (secret nhi.Digest) {
		secret = r.newDigest()
		r.require(r.admin, kind.Invite, &kind.InviteBody{Human: id, Secret: sha256.Sum256(secret[:]), Duration: int64(time.Hour)})
		return secret
	}
	enroll := func(id nhi.ID) {
		secret, key := invite(id), webauthntest.New(id.String(), "https://a.test")
		r.require(p.Node, kind.Enroll, &kind.EnrollBody{Human: id, Invitation: secret[:], Passkey: key.Credential})
	}
	newAdmin := func() nhi.ID {
		id := r.newID()
		r.require(r.admin, registry.KindRegister, &registry.RegisterBody{ID: id, Type: registry.Human})
		r.require(r.admin, ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.TenantAdmin}})
		return id
	}
	wantRule := func(want bool) {
		t.Helper()
		p.WithView(p.Tenant, func(v ledger.View) {
			if got := ledger.TwoAdmins(v); got != want {
				t.Fatalf("the rule is on: %t, want %t", got, want)
			}
		})
	}
	want := &twoadmins.WantBody{Wanted: true}

	enroll(r.admin.ID)
	older, newer := newAdmin(), newAdmin()
	enroll(older)
	invite(newer) // which nobody redeems
	if accepted(p.submit(p.Event(p.Authority, twoadmins.KindWant, want))) {
		t.Fatalf("level 8 accepted %s", twoadmins.KindWant)
	}
	p.Advance(time.Second)
	if rows := p.record(0, p.Now).invitations; rows != nil {
		t.Errorf("got %v in a record of level 8, whose files are released", rows)
	}

	p.finalize(level.V9)
	p.Advance(time.Second)
	from := p.Now
	enroll(newer)
	p.WithView(p.Tenant, func(v ledger.View) {
		if people.ShareHolder(v, r.admin.ID, older) || !people.ShareHolder(v, r.admin.ID, newer) {
			t.Error("want the inviter as a holder of the newer admin only")
		}
	})

	r.require(p.Authority, registry.KindSuspend, &registry.StatusBody{ID: older, Reason: "leave"})
	r.require(p.Authority, twoadmins.KindWant, want)
	wantRule(false)
	r.require(p.Authority, registry.KindResume, &registry.StatusBody{ID: older, Reason: "leave"})
	wantRule(true)

	p.Advance(time.Second)
	rows := p.record(from, p.Now).invitations
	if len(rows) != 1 || rows[0]["person_id"] != older.String() || rows[0]["inviter_id"] != r.admin.ID.String() {
		t.Errorf("got the invitations %v, want only that of %s", rows, older)
	}
}
