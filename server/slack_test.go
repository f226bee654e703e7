package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/fakes/slack"
	"github.com/creto-systems/creto/test/lane"
)

// addSocket adds the channel "chat" in Socket Mode.
func (c *channelTest) addSocket(api *slack.Server, token string) {
	c.set("chat", channel.Slack, channel.Config{
		Settings: channel.Settings{Conversation: slack.Conversation, Team: slack.Team, App: slack.App, APIURL: api.URL, SocketMode: true},
		Secrets:  channel.Secrets{BotToken: slack.BotToken, AppToken: token},
	})
}

// awaitSocket waits until the only connection is newer than the one with the ID after.
func awaitSocket(t *testing.T, api *slack.Server, after int) (only slack.Connection) {
	t.Helper()
	eventually(t, "one new connection", func() bool {
		open := api.Connections()
		if len(open) == 1 {
			only = open[0]
		}
		return only.ID > after
	})
	return only
}

// newCard opens a request and returns its card.
func (c *channelTest) newCard() (uint64, slack.Message) {
	id := c.ask()
	c.drain()
	messages := c.slack.Messages()
	return id, messages[len(messages)-1]
}

// wantReply runs a click and checks the next private message.
func wantReply(t *testing.T, api *slack.Server, want string, click func()) {
	t.Helper()
	replies := func() []slack.Message {
		return slices.DeleteFunc(api.Messages(), func(m slack.Message) bool { return m.User == "" })
	}
	before := len(replies())
	click()
	eventually(t, "a private reply", func() bool { return len(replies()) > before })
	if got := replies()[before].Text; !strings.Contains(got, want) {
		t.Errorf("got the reply %q, want %q", got, want)
	}
}

func deliver(t *testing.T, api *slack.Server, payload []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := api.Deliver(ctx, slack.App, payload); err != nil {
		t.Fatal(err)
	}
}

func (c *channelTest) socketClick(card slack.Message, p slack.Press, want string) {
	c.t.Helper()
	wantReply(c.t.(*testing.T), c.slack, want, func() { deliver(c.t.(*testing.T), c.slack, p.Payload(card)) })
}

// testChat returns the error of a channel.test.
func (c *channelTest) testChat() string {
	before := c.status("chat").Test
	c.byAuthority(outbox.KindTest, encodeFunc(func() ([]byte, error) { return outbox.Encode(&outbox.TestBody{Name: "chat"}) }))
	eventually(c.t, "the test's result", func() bool { return c.status("chat").Test > before })
	return c.status("chat").TestError
}

// awaitListed waits until a node lists the channel "chat" with an error that contains want, or with none.
func (c *channelTest) awaitListed(node int, want string) {
	c.t.Helper()
	cc := c.dial(node, c.ReadToken, false)
	eventually(c.t, fmt.Sprintf("the listed error %q", want), func() bool {
		info, _ := channel.Get(c.t.Context(), cc, c.Tenant, "chat")
		return info != nil && strings.Contains(info.GetLastError(), want) && (want != "" || info.GetLastError() == "")
	})
}

// otherTenant returns a second tenant on the same cluster and Slack, with the same Slack users.
func (c *channelTest) otherTenant() *channelTest {
	d := &Dev{nodes: c.running(), Clock: c.Clock, LedgerID: c.LedgerID, AdminSVID: c.AdminSVID, ReadToken: "other-token"}
	d.Tenant, d.Authority, d.AuthorityKey, _ = c.makeTenant(c.dial(0, "", true), d.ReadToken)
	b := &budgetTest{cluster: &cluster{d, c.t}, client: c.client, url: c.url}
	b.bot = b.holder(registry.Agent, nhi.ID{1}, []string{"approval.*", "pay", meterkind.Reserve})
	human, _ := b.register(b.dial(0, b.ReadToken, false), registry.Human)
	other := &channelTest{approvalTest: &approvalTest{budgetTest: b, approvers: []nhi.ID{human}}, slack: c.slack}
	other.setApprover(0)
	chains, err := kind.EncodeChains([]kind.Chain{{Name: "finance", MinAssurance: kind.AssuranceSlack, Steps: []kind.Step{
		{Eligible: other.approvers, Approve: 1, Deny: 1, Timeout: int64(time.Hour)},
	}}})
	if err != nil {
		c.t.Fatal(err)
	}
	b.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
	})
	return other
}

var approveAsFirst = slack.Press{Button: "approve", User: "U00"}

func TestSlackSocketFollowsLeader(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 3, kind.AssuranceSlack)
	leader := slices.Index(c.Servers(), c.leader())
	follower := 1 + leader%2 // the helpers need node 0

	c.slack.SetError("apps.connections.open", "missing_scope")
	c.addSocket(c.slack, slack.AppToken)
	c.awaitListed(follower, "needs the scope connections:write")
	c.slack.SetError("apps.connections.open", "")
	conn := awaitSocket(t, c.slack, 0)
	c.awaitListed(follower, "")

	id, card := c.newCard()
	early := slack.Press{Button: "approve", User: "U02"}.Payload(card)
	wantReply(t, c.slack, "later step", func() { deliver(t, c.slack, early) })
	c.socketClick(card, slack.Press{Button: "approve", User: "U00", At: time.Now().Add(-time.Hour)}, "five minutes")
	body := slack.Click(card, "approve", "U00")
	c.hook("POST", channel.CallbackPath(channel.Slack, c.Tenant, "chat"), slack.SignWith("", body, time.Now()), body, 401)

	old := c.leader()
	eventually(t, "another leader", func() bool {
		return c.leader() != old || old.raft.TransferLeadership(t.Context()) == nil && !old.Leading()
	})
	conn = awaitSocket(t, c.slack, conn.ID)

	// The refused click must not count under the new leader, although its user is asked by now.
	c.Clock.Advance(10 * time.Minute)
	eventually(t, "the escalation", func() bool { return c.request(id).Chains[0].Step == 1 })
	deliver(t, c.slack, early)
	leader = slices.Index(c.Servers(), c.leader())
	if err := c.StopNode(leader); err != nil { // waits for the click
		t.Fatal(err)
	}
	awaitSocket(t, c.slack, conn.ID)
	if votes := c.request(id).Votes; len(votes) != 0 {
		t.Fatalf("got the votes %+v from a replay, want none", votes)
	}
	c.socketClick(card, approveAsFirst, "The request is approved")
	if votes := c.request(id).Votes; len(votes) != 1 || votes[0].Assurance != kind.AssuranceSlack {
		t.Errorf("got the votes %+v, want one from Slack", votes)
	}
}

func TestSlackAppSharedByTenants(t *testing.T) {
	lane.Integration(t)
	a := newChannelTest(t, 1, kind.AssuranceSlack)
	b := a.otherTenant()
	const secondToken = slack.AppToken + "2"
	a.addSocket(a.slack, slack.AppToken)
	awaitSocket(t, a.slack, 0)
	b.addSocket(a.slack, secondToken)
	if problem := b.testChat(); problem != "" {
		t.Fatalf("got the test's error %q, want none", problem)
	}
	if conn := awaitSocket(t, a.slack, 0); conn.Token != slack.AppToken {
		t.Fatalf("got the connection %+v, want the first tenant's", conn)
	}
	idA, cardA := a.newCard()
	idB, cardB := b.newCard()
	b.socketClick(cardB, approveAsFirst, "The request is approved")
	if got := [2]kind.State{a.request(idA).State, b.request(idB).State}; got != [2]kind.State{kind.StatePending, kind.StateApproved} {
		t.Errorf("got %v, want only the second tenant's request approved", got)
	}

	// A tenant's own server can claim to be the app, but its clicks reach only that tenant.
	own := slack.Start(t)
	b.drain()
	b.addSocket(own, slack.AppToken)
	awaitSocket(t, own, 0)
	wantReply(t, own, "does not exist", func() { deliver(t, own, approveAsFirst.Payload(cardA)) })

	// A token of another app does not earn a tenant this app's clicks.
	b.addSocket(a.slack, "xapp-1-A0ELSE-token")
	b.awaitListed(0, "belongs to another Slack app")
	if problem := b.testChat(); !strings.Contains(problem, "belongs to another Slack app") {
		t.Errorf("got the test's error %q, want the wrong app", problem)
	}
	idB, cardB = b.newCard()
	b.socketClick(cardB, approveAsFirst, "has not accepted the app-level token")
	if votes := append(a.request(idA).Votes, b.request(idB).Votes...); len(votes) != 0 {
		t.Errorf("got the votes %+v, want none", votes)
	}

	// When one tenant's token is revoked, the other's takes over.
	b.addSocket(a.slack, secondToken)
	if problem := b.testChat(); problem != "" {
		t.Fatalf("got the test's error %q, want none", problem)
	}
	a.slack.Revoke(slack.AppToken)
	a.awaitListed(0, "invalid_auth; check the app-level token")
	awaitSocket(t, a.slack, 0)
	a.socketClick(cardA, approveAsFirst, "has not accepted the app-level token")
	b.socketClick(cardB, approveAsFirst, "The request is approved")

	b.byAuthority(outbox.KindRemove, encodeFunc(func() ([]byte, error) { return outbox.Encode(&outbox.RemoveBody{Name: "chat"}) }))
	eventually(t, "no connection", func() bool { return len(a.slack.Connections())+len(own.Connections()) == 0 })
}

func TestSlackEnterpriseGrid(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack)
	c.addSlack("chat")
	_, card := c.newCard()
	path := channel.CallbackPath(channel.Slack, c.Tenant, "chat")
	click := func(user, team string, install slack.Install, want string) {
		t.Helper()
		body := slack.Form(slack.Press{Button: "approve", User: user, UserTeam: team, Install: install}.Payload(card))
		wantReply(t, c.slack, want, func() { c.hook("POST", path, slack.Sign(body, time.Now()), body, 200) })
	}
	click("U00", slack.Team, slack.OrgWide, "--organization "+slack.Organization)
	click("U00", "T0SIBLING", slack.GridWorkspace, "--organization "+slack.Organization)
	click("U00", "T0OUTSIDE", "", "other workspaces cannot decide")

	c.set("chat", channel.Slack, channel.Config{
		Settings: channel.Settings{Conversation: slack.Conversation, Organization: slack.Organization, App: slack.App, APIURL: c.slack.URL},
		Secrets:  channel.Secrets{BotToken: slack.BotToken, SigningSecret: slack.SigningSecret},
	})
	c.slack.SetError("users.info", "missing_scope")
	if problem := c.testChat(); !strings.Contains(problem, "users:read") {
		t.Errorf("got the test's error %q, want the missing scope", problem)
	}
	click("U00", "T0SIBLING", slack.OrgWide, "users:read")
	c.slack.SetError("users.info", "")
	click("U00", "T0OUTSIDE", slack.OrgWide, "other Slack organizations")
	c.slack.SetUser("U00", slack.User{Organization: "E0OUTSIDE"})
	click("U00", "T0OUTSIDE", slack.GridWorkspace, "other Slack organizations")
	foreign := strings.ReplaceAll(slack.Form(slack.Press{Button: "approve", User: "U00", Install: slack.OrgWide}.Payload(card)), slack.Organization, "E0ELSE")
	c.hook("POST", path, slack.Sign(foreign, time.Now()), foreign, http.StatusForbidden)

	c.slack.SetUser("U00", slack.User{Organization: slack.Organization})
	click("U00", "T0SIBLING", slack.OrgWide, "The request is approved")

	// An approver who is linked by the global ID can click with either ID.
	c.withAddendum(kind.SetApprover, kind.Contact{SlackUser: "W00"}, func(d nhi.Digest) ([]byte, error) {
		return kind.EncodeBody(&kind.ApproverBody{Human: c.approvers[0], Contact: d, Slack: kind.SlackDigest(c.Tenant, "W00")})
	})
	c.slack.SetUser("U00", slack.User{Organization: slack.Organization, GlobalID: "W00"})
	for _, user := range [][2]string{{"W00", slack.Organization}, {"U00", "T0SIBLING"}} {
		c.drain()
		_, card = c.newCard()
		click(user[0], user[1], slack.GridWorkspace, "The request is approved")
	}
}

func TestSlackClickSurvivesElection(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 3, kind.AssuranceSlack)
	c.addSlack("chat")
	id, card := c.newCard()
	c.awaitListed(2, "") // the node that gets the click has applied the channel
	c.stopNodes(0, 1)
	body := slack.Click(card, "approve", "U00")
	wantReply(t, c.slack, "The request is approved", func() {
		c.hook("POST", channel.CallbackPath(channel.Slack, c.Tenant, "chat"), slack.Sign(body, time.Now()), body, 200)
		c.launchNodes(0, 1)
	})
	if state := c.request(id).State; state != kind.StateApproved {
		t.Errorf("got %v, want approved", state)
	}
}

// A stopping node answers the clicks that it has acknowledged.
func TestSlackClickSurvivesShutdown(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack)
	c.addSlack("chat")
	_, card := c.newCard()
	c.slack.Limit("chat.postEphemeral", 1, "1")
	body := slack.Click(card, "approve", "U00")
	c.hook("POST", channel.CallbackPath(channel.Slack, c.Tenant, "chat"), slack.Sign(body, time.Now()), body, 200)
	c.stopNodes(0)
	if messages := c.slack.Messages(); len(messages) != 2 || messages[1].User != "U00" {
		t.Errorf("got %+v once the node had stopped, want the card and a private reply", messages)
	}
}

func TestSlackShowsParametersAndSurvivesRateLimits(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack)
	c.addSlack("chat")
	const value = `"a &lt; b <c>"`
	c.want(c.bot.token, "POST /approvals", c.payment(value, `"idempotency_key": "k"`), 200)
	card := c.slackMessages(1)[0]
	if !slices.ContainsFunc(card.Blocks, func(b slack.Block) bool { return b.Expand && b.Text != nil && strings.Contains(b.Text.Shown(), value) }) {
		t.Errorf("got %q, want the exact parameters in an expanded section", card.Texts())
	}
	c.slack.Limit("chat.update", 100, "3000")
	c.Clock.Advance(10 * time.Minute)
	eventually(t, "the escalation", func() bool { return len(c.slack.Messages()) > 1 })
	if reply := c.slackMessages(2)[1]; reply.Thread != card.TS || !strings.Contains(reply.Text, "<@U02>") {
		t.Errorf("got %+v, want the escalation's mention although the card cannot be updated", reply)
	}
}
