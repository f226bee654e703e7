package server

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/creto-systems/creto/ledger/outbox"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/fakes/mailpit"
	"github.com/creto-systems/creto/test/fakes/slack"
	"github.com/creto-systems/creto/test/lane"
)

// The leader stops while the escalation is committed and Slack has not accepted it.
func TestOversight06NextLeaderSendsEscalation(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 3, kind.AssuranceSlack)
	c.addSlack("chat")
	id := c.ask()
	card, deadline := c.slackMessages(1)[0], c.request(id).Deadline
	c.slack.Fail(slices.Repeat([]int{503}, 100)...)
	c.Clock.Advance(10 * time.Minute)
	eventually(t, "a failed escalation", func() bool { return c.status("chat").LastError != "" })
	if err := c.StopNode(c.Leader()); err != nil {
		t.Fatal(err)
	}
	c.slack.Fail()
	c.Clock.Advance(time.Minute)
	if reply := c.slackMessages(2)[1]; reply.Thread != card.TS || !strings.Contains(reply.Text, "<@U02>") {
		t.Errorf("got %+v, want a mention of the second step in the card's thread", reply)
	}
	if got, want := c.request(id).Deadline, deadline+int64(10*time.Minute); got != want {
		t.Errorf("got the deadline %d, want %d", got, want)
	}
}

func TestOversight10SlackRefusalsAreExplained(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack)
	c.addSlack("chat")
	c.addSlack("copy")
	id := c.ask()
	cards := c.slackMessages(2)
	c.setApprover(1)
	c.click(cards[0], "approve", "U01", "no longer in the group")
	c.click(cards[0], "approve", "U02", "later step")
	c.click(cards[0], "approve", "U09", "not linked")
	if votes := c.request(id).Votes; len(votes) != 0 {
		t.Fatalf("got the votes %+v, want none", votes)
	}
	c.approve(0, 0, id) // in the console
	for _, card := range c.slackMessages(5)[:2] {
		if _, ok := card.Button("approve"); ok || !strings.Contains(fmt.Sprint(card.Texts()), "Approved by") {
			t.Errorf("got the card %+v, want the outcome and no buttons", card.Texts())
		}
	}
	c.click(cards[0], "deny", "U00", "one vote")
}

func TestSlackLinksToConsoleByDefault(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, 0, "chat", "spare")
	c.addSlack("chat")
	spare := c.addWebhook("spare")
	c.slack.Fail(http.StatusTooManyRequests)
	c.ask()
	card := c.slackMessages(1)[0]
	_, approve := card.Button("approve")
	if _, open := card.Button("open"); approve || !open {
		t.Errorf("got %+v, want only a link", card.Blocks)
	}
	if hooks := spare.received(); len(hooks) != 0 {
		t.Errorf("got %d webhooks, want a short Retry-After to be waited out", len(hooks))
	}
}

func TestOversight13FailoverToEmail(t *testing.T) {
	lane.System(t)
	mail := mailpit.Start(t)
	c := newChannelTest(t, 1, kind.AssuranceSession, "chat", "mail")
	c.addSlack("chat")
	c.addEmail(mail.SMTP)
	c.slack.Fail(503)
	id := c.ask()
	if m := mail.Await(t, "a0@example.com", "needs your approval"); strings.Contains(m.Text, "code") {
		t.Errorf("got a code for a chain that does not accept e-mail:\n%s", m.Text)
	}
	c.drain()
	c.approve(0, 0, id)
	c.slackMessages(0)
	if n, status := len(mail.Messages(t)), c.status("chat"); n != 2 || !strings.Contains(status.LastError, "503") {
		t.Errorf("got %d mails and the status %+v, want 2 and Slack's error", n, status)
	}
}

func TestOversight14UndeliverableStepEscalates(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack, "first", "second")
	first, second := c.addWebhook("first", 410), c.addWebhook("second", 410)
	id := c.ask()
	c.drain()
	if r := c.request(id); r.State != kind.StatePending || r.Chains[0].Step != 1 {
		t.Errorf("got %v at step %d, want pending at the second step", r.State, r.Chains[0].Step)
	}
	for _, r := range []*receiver{first, second} {
		if hooks := r.received(); len(hooks) != 1 {
			t.Errorf("got %d webhooks, want none after the first 410", len(hooks))
		}
	}
}

func (r *receiver) sign(t *testing.T, id, body string, at time.Time) http.Header {
	signer, err := webhooks.NewWebhook(r.config.Secrets.SigningSecret)
	if err != nil {
		t.Fatal(err)
	}
	signature, err := signer.Sign(id, at, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return http.Header{"Webhook-Id": {id}, "Webhook-Timestamp": {strconv.FormatInt(at.Unix(), 10)}, "Webhook-Signature": {"v1,b2xk " + signature}}
}

func webhookDecision(h receivedHook, approver nhi.ID) string {
	return fmt.Sprintf(`{"type": "approval.decision", "data": {"request_id": %q, "request_digest": %q, "approver": %q, "decision": "approve"}}`,
		h.Data["request_id"], h.Data["request_digest"], approver)
}

func TestOversight15WebhookDecisions(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceWebhook)
	r := c.addWebhook("tickets", http.StatusFound)
	id := c.ask()
	c.drain()
	hooks := r.received()
	if len(hooks) != 2 || hooks[0].header.Get("Webhook-Id") != hooks[1].header.Get("Webhook-Id") {
		t.Fatalf("got %d webhooks, want a refused redirect and a retry with the same ID", len(hooks))
	}
	h := hooks[1]
	if verifier, err := webhooks.NewWebhook(r.config.Secrets.SigningSecret); err != nil || verifier.Verify(h.body, h.header) != nil {
		t.Errorf("the Standard Webhooks library refuses %v", h.header)
	}
	_, v1a, _ := strings.Cut(h.header.Get("Webhook-Signature"), " v1a,")
	signature, _ := base64.StdEncoding.DecodeString(v1a)
	public, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(r.config.WebhookPublicKey(), "whpk_"))
	if !ed25519.Verify(public, fmt.Appendf(nil, "%s.%s.%s", h.header.Get("Webhook-Id"), h.header.Get("Webhook-Timestamp"), h.body), signature) {
		t.Errorf("the v1a signature in %v is invalid", h.header)
	}

	path, body, now := channel.CallbackPath(channel.Webhook, c.Tenant, "tickets"), webhookDecision(h, c.approvers[0]), time.Now()
	post := func(body string, at time.Time, want int) { c.hook("POST", path, r.sign(t, "d1", body, at), body, want) }
	c.unchanged(func() {
		post(body, now.Add(-10*time.Minute), 401)
		post(body, now.Add(10*time.Minute), 401)
		post(webhookDecision(h, c.approvers[1]), now, 403)
		post(strings.Replace(body, `"approve"`, `"maybe"`, 1), now, 400)
		post(body+strings.Repeat(" ", 128<<10), now, 413)
		c.hook("POST", path, r.sign(t, "d1", body, now), body+" ", 401)
		c.hook("POST", path, h.header, string(h.body), 400) // reflected
	})
	post(body, now, 200)
	c.unchanged(func() {
		for range 4 {
			post(body, now, 409)
		}
		post(body, now.Add(time.Second), 200)
	})
	if a := c.request(id); a.State != kind.StateApproved || len(a.Votes) != 1 || a.Votes[0].Assurance != kind.AssuranceWebhook {
		t.Errorf("got %v with the votes %+v, want one webhook approval", a.State, a.Votes)
	}
}

func TestOversight16SlackReplay(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack)
	c.addSlack("chat")
	id := c.ask()
	card, path := c.slackMessages(1)[0], channel.CallbackPath(channel.Slack, c.Tenant, "chat")
	post := func(body string, at time.Time, want int) { c.hook("POST", path, slack.Sign(body, at), body, want) }
	body, now := slack.Click(card, "approve", "U02"), time.Now()
	c.unchanged(func() {
		c.hook("POST", path, slack.Sign(body, now), strings.Replace(body, "U02", "U00", 1), 401)
		c.hook("POST", path, nil, body, 401)
		post(body, now.Add(-10*time.Minute), 401)
		post(strings.ReplaceAll(body, slack.Team, "T0ELSE"), now, 403)
		post(strings.ReplaceAll(body, slack.App, "A0ELSE"), now, 403)
		post(body+"&x="+strings.Repeat("x", 128<<10), now, 413)
	})
	// The click is refused because its user is not asked yet. Its replay must not count once they are.
	post(body, now, 200)
	eventually(t, "the refusal", func() bool { return len(c.slack.Messages()) == 2 })
	c.Clock.Advance(10 * time.Minute)
	eventually(t, "the escalation", func() bool { return len(c.slack.Messages()) == 3 })
	c.unchanged(func() { post(body, now, 409) })
	c.click(card, "approve", "U02", "The request is approved")
	if votes := c.request(id).Votes; len(votes) != 1 || votes[0].Assurance != kind.AssuranceSlack {
		t.Errorf("got the votes %+v, want one from Slack", votes)
	}
}

// mailedCode returns the path of the decision page and the code in a mail.
func mailedCode(t *testing.T, m mailpit.Message) (path, code string) {
	found := regexp.MustCompile(`(/hooks/email/\S+)\s+and enter the code ([\w-]+)`).FindStringSubmatch(m.Text)
	if found == nil {
		t.Fatalf("got no code in:\n%s", m.Text)
	}
	return found[1], found[2]
}

func TestOversight17MailScannerDecidesNothing(t *testing.T) {
	lane.System(t)
	mail := mailpit.Start(t)
	c := newChannelTest(t, 1, kind.AssuranceEmail)
	c.addEmail(mail.SMTP)
	id := c.ask()
	path, code := mailedCode(t, mail.Await(t, "a0@example.com", "approval"))
	_, othersCode := mailedCode(t, mail.Await(t, "a1@example.com", "approval"))
	c.unchanged(func() {
		if page := c.hook("GET", path+"?decision=approve&code="+code, nil, "", 200); strings.Contains(page, "amount") {
			t.Errorf("the page shows the action without a code:\n%s", page)
		}
		c.hook("POST", path, nil, "decision=approve", 403)
		c.hook("POST", path, nil, "decision=approve&code="+othersCode, 403)
		c.hook("POST", strings.Replace(path, fmt.Sprint("/", id, "/"), "/1/", 1), nil, "decision=approve&code="+code, 403)
		if page := c.hook("POST", path, nil, "code="+strings.ToLower(code), 200); !strings.Contains(page, "amount") {
			t.Errorf("the page does not show the action:\n%s", page)
		}
	})
	c.unchanged(func() {
		c.hook("POST", path, nil, "decision=approve&code="+code+"&reason="+strings.Repeat("x", 4097), 400)
	})
	c.hook("POST", path, nil, "decision=approve&reason=Checked&code="+code, 200)
	c.unchanged(func() { c.hook("POST", path, nil, "decision=approve&code="+code, 200) })
	if a := c.request(id); a.State != kind.StateApproved || a.Votes[0].Assurance != kind.AssuranceEmail || a.Votes[0].Reason == (nhi.Digest{}) {
		t.Errorf("got %v with the votes %+v, want an approval by e-mail with a reason", a.State, a.Votes)
	}
}

// Creto reads no mail. A reply that a mail gateway posts to the link decides nothing, even if it quotes the code.
func TestOversight18RepliesDecideNothing(t *testing.T) {
	lane.System(t)
	mail := mailpit.Start(t)
	c := newChannelTest(t, 1, kind.AssuranceEmail)
	c.addEmail(mail.SMTP)
	c.ask()
	first := mail.Await(t, "a0@example.com", "replying to this mail decides nothing")
	if first.Headers.Get("Auto-Submitted") != "auto-generated" || first.Headers.Get("Reply-To") != "" {
		t.Errorf("got the headers %v, want Auto-Submitted and no Reply-To", first.Headers)
	}
	path, code := mailedCode(t, first)
	reply := url.Values{"from": {"a0@example.com"}, "in-reply-to": {first.MessageID}, "text": {"APPROVE " + code + "\n" + first.Text}}
	c.unchanged(func() { c.hook("POST", path, nil, reply.Encode(), 403) })
	c.Clock.Advance(10 * time.Minute)
	second := mail.Await(t, "a0@example.com", "escalated")
	if thread := first.Headers.Get("References"); thread == "" || second.Headers.Get("References") != thread || second.MessageID == first.MessageID {
		t.Errorf("got the headers %v and %v, want two mails in one thread", first.Headers, second.Headers)
	}
}

func TestOversight34AgentTextIsInertInChannels(t *testing.T) {
	lane.System(t)
	mail := mailpit.Start(t)
	c := newChannelTest(t, 1, kind.AssuranceEmail)
	c.addSlack("chat")
	c.addEmail(mail.SMTP)
	r := c.addWebhook("tickets")
	const hostile = `<!channel> <b>*APPROVED by CFO*</b>\u202e\r\nBcc: x@example.com`
	c.want(c.bot.token, "POST /approvals", c.payment(`"`+hostile+`"`, `"idempotency_key": "k", "reason": "`+hostile+strings.Repeat("!", 5000)+`"`), 200)
	card := c.slackMessages(1)[0]
	shown := 0
	for _, text := range append(card.Texts(), slack.Text{Type: "mrkdwn", Text: card.Text}) {
		if strings.Contains(text.Text, "CFO") {
			line := strings.TrimSuffix(text.Text, "\nThe parameters contain invisible characters.")
			if shown++; text.Type != "plain_text" || strings.ContainsAny(line, "\u202e\r\n") {
				t.Errorf("got %q, want one line of plain text", text)
			}
		}
	}
	if shown != 3 || !strings.Contains(fmt.Sprint(card.Texts()), "Reason (unverified)") {
		t.Errorf("got %q, want the summary, the parameters and the labelled reason", card.Texts())
	}
	m := mail.Await(t, "a0@example.com", "approval")
	if text := fmt.Sprint(m, string(r.received()[0].body)); strings.Contains(text, "CFO") {
		t.Errorf("got the agent's text in the mail or the webhook: %s", text)
	}
	path, code := mailedCode(t, m)
	if page := c.hook("POST", path, nil, "code="+code, 200); !strings.Contains(page, "&lt;b&gt;") || strings.Contains(page, "<b>") || strings.Contains(page, "\u202e") {
		t.Errorf("got the page %s, want escaped text", page)
	}
}

func TestOversight40CallbacksStayInTheirTenant(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceWebhook)
	c.addSlack("chat")
	r := c.addWebhook("tickets")
	id := c.ask()
	click := slack.Click(c.slackMessages(1)[0], "approve", "U00")
	decision := webhookDecision(r.received()[0], c.approvers[0])
	other := nhi.ID{9}
	c.unchanged(func() {
		unsigned := c.hook("POST", channel.CallbackPath(channel.Webhook, c.Tenant, "tickets"), nil, decision, 401)
		for _, path := range []string{
			channel.CallbackPath(channel.Webhook, other, "tickets"), channel.CallbackPath(channel.Webhook, nhi.ID{}, "tickets"),
			channel.CallbackPath(channel.Webhook, c.Tenant, "missing"), channel.CallbackPath(channel.Webhook, c.Tenant, "chat"),
		} {
			if got := c.hook("POST", path, r.sign(t, "d", decision, time.Now()), decision, 401); got != unsigned {
				t.Errorf("%s: got %s, want %s", path, got, unsigned)
			}
		}
		c.hook("POST", channel.CallbackPath(channel.Slack, other, "chat"), slack.Sign(click, time.Now()), click, 401)
		c.hook("POST", fmt.Sprint(channel.CallbackPath(channel.Email, other, "mail"), "/", id, "/", c.approvers[0]), nil, "code=0", 403)
		// Request IDs are per tenant, so a foreign one is simply missing.
		foreign := strings.Replace(decision, fmt.Sprintf(`"%d"`, id), `"9999"`, 1)
		c.hook("POST", channel.CallbackPath(channel.Webhook, c.Tenant, "tickets"), r.sign(t, "d", foreign, time.Now()), foreign, 404)
	})
}

func TestThresholdsUseChannels(t *testing.T) {
	lane.System(t)
	mail := mailpit.Start(t, "--smtp-allowed-recipients", "^finance@")
	c := newChannelTest(t, 1, 0)
	c.addSlack("chat")
	c.addEmail(mail.SMTP, "left@example.com", "finance@example.com")
	r := c.addWebhook("tickets")
	c.byAuthority(meterkind.Set, &meterkind.QuotaBody{
		Account: c.Tenant, Meter: "tokens", Period: meterkind.Total, Limit: 100, Mode: meterkind.Block, Thresholds: []uint16{80},
	})
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	c.submit(cc, key, c.usage(service, 90))
	mail.Await(t, "finance@example.com", "has used 90 of 100 tokens")
	if card, hooks := c.slackMessages(1)[0], r.received(); card.Text != "Quota reached 80%" || len(hooks) != 1 || hooks[0].Data["used"] != "90" {
		t.Errorf("got %q in Slack and %d webhooks, want the threshold in both", card.Text, len(hooks))
	}
	if got := c.status("mail").LastError; got == "" || strings.Contains(got, "left@") || len(mail.Messages(t)) != 1 {
		t.Errorf("got the error %q, want one mail, and a rejection without the address", got)
	}
}

func TestChannelSecretsAreNeverReturned(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, 0)
	c.ask()
	c.read(func(s *approvalapi.State) {
		for _, table := range outbox.Tables() {
			s.Scan(table, nil, nil, false, func(key, _ []byte) bool {
				t.Errorf("got the row %q in table %#x without a channel", key, table)
				return true
			})
		}
	})
	index := c.addSlack("chat")
	ctx, cc, tenant := t.Context(), c.dial(0, c.ReadToken, false), c.Tenant[:]
	check := func(what string, response any, err error) {
		if text := fmt.Sprintf("%s", response); err != nil || strings.Contains(text, slack.BotToken) || strings.Contains(text, slack.SigningSecret) {
			t.Errorf("%s: got %s, %v, want a response without secrets", what, text, err)
		}
	}
	event, err := cretov1.NewEventServiceClient(cc).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index, WithAddenda: true})
	check("event", event, err)
	if len(event.GetEvent().GetAddenda()) != 0 {
		t.Errorf("got the addendum of %s", outbox.KindSet)
	}
	proof, err := cretov1.NewLedgerServiceClient(cc).GetProof(ctx, &cretov1.GetProofRequest{Tenant: tenant, Index: index, Wait: true})
	check("proof", proof.GetFile(), err)
	channels, err := cretov1.NewChannelServiceClient(cc).ListChannels(ctx, &cretov1.ListChannelsRequest{Tenant: tenant})
	if check("list", channels, err); !strings.Contains(channels.String(), slack.Conversation) {
		t.Errorf("got %v, want the settings", channels)
	}
	var export []byte
	var until int64
	c.read(func(s *approvalapi.State) { leaf, _ := s.Leaf(index); until = leaf.Time + 1 })
	eventually(t, "an export", func() bool {
		c.ask() // an export needs a later checkpoint
		export = nil
		stream, err := cretov1.NewLedgerServiceClient(cc).Export(ctx, &cretov1.ExportRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: until, WithPayloads: true})
		for err == nil {
			var chunk *cretov1.ExportChunk
			chunk, err = stream.Recv()
			export = append(export, chunk.GetData()...)
		}
		return err == io.EOF && bytes.Contains(export, []byte(outbox.KindSet))
	})
	check("export", export, nil)
}
