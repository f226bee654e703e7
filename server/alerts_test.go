package server

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/lane"
)

func TestAdminsAreToldWithoutAQuorum(t *testing.T) {
	lane.Integration(t)
	relay := smtp.Start(t)
	var d *Dev
	c := &channelTest{approvalTest: newApprovalTestOn(t, DevConfig{Nodes: 3, configure: func(_ int, cfg *datadir.Config) {
		if d != nil { // the tenant's ID is known after the first start
			cfg.Inference.Tenant, cfg.Channels.SMTPRelay, cfg.Alerts.After = d.Tenant, relay.Addr, time.Second
		}
	}})}
	c.setApprover(0)
	c.setApprover(1)
	c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: c.approvers[1], Roles: []roles.Role{roles.TenantAdmin}})
	c.addEmail(relay.Addr, "others@example.com")
	survivor := c.Servers()[0]
	eventually(t, "the channel on the survivor", func() bool {
		count, err := survivor.channels.Admins(c.Tenant).Count(t.Context())
		return err == nil && count == 1
	})

	d = c.Dev
	for i := range 3 {
		if err := c.StopNode(2 - i); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.startNode(t.Context(), 0, nil); err != nil { // StartNode would wait for a quorum
		t.Fatal(err)
	}
	eventually(t, "the alert", func() bool { return len(relay.Mails()) > 0 })
	mail := relay.Mails()[0]
	if !strings.Contains(mail.To, "a1@example.com") || !strings.HasPrefix(mail.Subject, "[Creto] Alert: node ") ||
		!strings.Contains(mail.Subject, "quorum (as seen from ") || !strings.Contains(mail.Body, "docs/runbooks/no-leader.md") {
		t.Errorf("got %+v, want the admin's alert about the nodes and the quorum", mail)
	}
	t.Log(mail.Subject, "\n", mail.Body)

	for _, i := range []int{1, 2} {
		if err := c.StartNode(t.Context(), i); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the end of the alert", func() bool {
		mails := relay.Mails()
		last := mails[len(mails)-1].Subject
		return strings.HasPrefix(last, "[Creto] Resolved: ") && strings.Contains(last, "quorum")
	})
}
