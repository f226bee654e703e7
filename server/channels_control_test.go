package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/lane"
)

// controlTest has the admin a0, the auditor a1, an enforcing team, and the channel "mail".
type controlTest struct {
	*channelTest
	relay *smtp.Server
	seen  map[*smtp.Server]int
}

var controlTeam = nhi.ID{1}

func newControlTest(t *testing.T, config DevConfig) *controlTest {
	config.Nodes = 1
	c := &controlTest{&channelTest{approvalTest: newApprovalTestOn(t, config)}, smtp.Start(t), make(map[*smtp.Server]int)}
	for i, role := range []roles.Role{roles.TenantAdmin, roles.Auditor, roles.Approver} {
		c.setApprover(i)
		c.setRoles(i, role)
	}
	c.supervise("enforce")
	c.addEmail(c.relay.Addr, "finance@example.com")
	return c
}

func (c *controlTest) setRoles(i int, list ...roles.Role) {
	c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: c.approvers[i], Roles: append([]roles.Role{}, list...)})
}

func (c *controlTest) supervise(mode string, groups ...string) {
	c.byAuthority(kind.SetTeam, &kind.TeamBody{Account: controlTeam, Supervision: mode, Groups: groups})
}

// closeBatch lets the time pass for which changes are gathered.
func (c *controlTest) closeBatch() { c.Clock.Advance(31 * time.Second) }

// wantMails requires one new mail for each of some names, and returns the subject and body of the last.
func (c *controlTest) wantMails(relay *smtp.Server, names string, texts ...string) (text string) {
	c.t.Helper()
	want := strings.Fields(names)
	eventually(c.t, "mail to "+names, func() bool { return len(relay.Mails()) >= c.seen[relay]+len(want) })
	c.drain()
	var got []string
	for _, m := range relay.Mails()[c.seen[relay]:] {
		c.seen[relay]++
		got, text = append(got, strings.TrimSuffix(m.To[1:], "@example.com>")), m.Subject+"\n"+m.Body
		for _, part := range texts {
			if !strings.Contains(text, part) {
				c.t.Errorf("got the mail\n%s\nwant %q in it", text, part)
			}
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		c.t.Fatalf("got mail to %q, want %q:\n%s", got, want, text)
	}
	return text
}

func TestControlChangesAreMailed(t *testing.T) {
	lane.Integration(t)
	c := newControlTest(t, DevConfig{})
	hook, team := c.addWebhook("tickets"), controlTeam.String()
	policy := &kind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`}

	t.Log("A short lowering is told, in one mail with the other changes.")
	c.supervise("record")
	c.Clock.Advance(8 * time.Second)
	c.supervise("enforce")
	c.byAuthority(kind.Publish, policy)
	c.supervise("enforce", "eng")
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "[Creto] Control weakened: ", "the authority's key lowered the supervision of "+team+" from enforce to record.",
		"from record to enforce", "removed the rule large", "removed the rule max", "added group eng to", "creto audit controls --from ")

	t.Log("Events that change nothing are not.")
	c.supervise("enforce", "eng")
	c.byAuthority(kind.Publish, policy)
	c.setApprover(0)
	c.setRoles(0, roles.TenantAdmin)
	c.setRoles(2, roles.Developer)
	c.addEmail(c.relay.Addr, "finance@example.com") // which ends the batch
	c.wantMails(c.relay, "")

	t.Log("A reader whose address or role changes in the same batch is told at the old address.")
	c.withAddendum(kind.SetApprover, kind.Contact{Email: "elsewhere@example.com"}, func(d nhi.Digest) ([]byte, error) {
		return kind.EncodeBody(&kind.ApproverBody{Human: c.approvers[0], Contact: d})
	})
	c.setRoles(1)
	c.setRoles(2, roles.TenantAdmin)
	c.supervise("off")
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1 a2 elsewhere", "from enforce to off", "changed the e-mail address of "+c.approvers[0].String(),
		c.approvers[1].String()+" from auditor to none", c.approvers[2].String()+" from developer to tenant-admin")

	t.Log("So is a suspended admin. One without an address is named.")
	silent, _ := c.register(c.dial(0, c.ReadToken, false), registry.Human)
	c.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: c.approvers[2], Reason: "test"})
	c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: silent, Roles: []roles.Role{roles.TenantAdmin}})
	c.closeBatch()
	c.wantMails(c.relay, "a2 elsewhere", "suspended the admin or auditor "+c.approvers[2].String(), "were not told: "+silent.String())

	c.supervise("enforce")
	c.closeBatch()
	t.Log(c.wantMails(c.relay, "elsewhere", "[Creto] Control changed: ", "from off to enforce"))

	c.byAuthority(registry.KindResume, &registry.StatusBody{ID: c.approvers[2], Reason: "test"})
	c.closeBatch()
	c.wantMails(c.relay, "a2 elsewhere", "resumed the admin or auditor "+c.approvers[2].String())
	if hooks, status := hook.received(), c.status("mail"); len(hooks) > 0 || status.LastError != "" {
		t.Errorf("got %d webhooks and the error %q, want neither", len(hooks), status.LastError)
	}
}

func TestManyControlChangesShareFewMails(t *testing.T) {
	lane.Integration(t)
	c := newControlTest(t, DevConfig{})
	c.setRoles(1, roles.Approver)
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "to approver")
	const changes = 520 // more than fit into one mail
	for i := range changes {
		c.supervise("enforce", fmt.Sprint("group-", i))
	}
	c.closeBatch()
	eventually(t, "the last change", func() bool { return strings.Contains(fmt.Sprint(c.relay.Mails()), fmt.Sprint("group-", changes-1)) })
	c.drain()
	mails := c.relay.Mails()[c.seen[c.relay]:]
	if len(mails) < 2 || len(mails) > 5 { // a slow machine needs several windows
		t.Errorf("got %d mails, want 2 to 5", len(mails))
	}
	text := fmt.Sprint(mails)
	for i := range changes {
		if got := strings.Count(text, fmt.Sprintf("key added group group-%d to the approvers", i)); got < 1 || got > 2 { // the subject repeats one
			t.Errorf("got change %d %d times", i, got)
		}
	}
}

func TestChannelChangeIsMailedThroughTheOldChannel(t *testing.T) {
	lane.Integration(t)
	c, other := newControlTest(t, DevConfig{}), smtp.Start(t)
	c.supervise("record")
	c.addEmail(other.Addr)
	for _, relay := range []*smtp.Server{c.relay, other} {
		c.wantMails(relay, "a0 a1", "from enforce to record", "the authority's key replaced the channel mail")
	}

	c.byAuthority(outbox.KindRemove, encodeFunc(func() ([]byte, error) { return outbox.Encode(&outbox.RemoveBody{Name: "mail"}) }))
	for _, relay := range []*smtp.Server{c.relay, other} {
		c.wantMails(relay, "a0 a1", "removed the channel mail")
	}
	c.supervise("off")
	c.closeBatch()
	for _, relay := range []*smtp.Server{c.relay, other} {
		c.wantMails(relay, "a0 a1", "from record to off")
	}

	t.Log("Later configurations do not push out the first.")
	for i := range 10 {
		c.addEmail(other.Addr, fmt.Sprintf("to%d@example.com", i))
	}
	c.drain()
	c.seen[c.relay] = len(c.relay.Mails())
	c.supervise("record")
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "from off to record")

	t.Log("After a day, only the current channel is used.")
	c.seen[other] = len(other.Mails())
	c.Clock.Advance(24 * time.Hour)
	c.supervise("enforce")
	c.closeBatch()
	c.wantMails(other, "a0 a1", "from record to enforce")
	c.wantMails(c.relay, "")
}

func TestControlMailKnowsSettingsFromBeforeTheUpgrade(t *testing.T) {
	lane.Integration(t)
	old := &oldRelease{level.V6}
	c := newControlTest(t, old.config())
	c.supervise("enforce", "eng")
	c.addEmail(c.relay.Addr)
	c.wantMails(c.relay, "")

	old.upgradeAndFinalize(c.cluster)
	c.supervise("record", "eng")
	c.setRoles(1)
	c.byAuthority(kind.Publish, &kind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`})
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "from enforce to record.", "removed the rule large", "removed the rule max")
}
