package server

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/fakes/mailpit"
	"github.com/creto-systems/creto/test/lane"
)

func (c *channelTest) askWithArguments(arguments string) uint64 {
	c.keys++
	body := fmt.Sprintf(`{"action": {"operation": "pay", "resource": "account:%s", "parameters": %q, "erasable": true}, "idempotency_key": "%d"}`,
		c.bot.account, arguments, c.keys)
	id, err := strconv.ParseUint(c.want(c.bot.token, "POST /approvals", body, 200)["detail.approval.request_id"], 10, 64)
	if err != nil {
		c.t.Fatal(err)
	}
	return id
}

func (c *channelTest) eraseArguments(id uint64) {
	c.byAuthority(registry.KindErase, &registry.EraseBody{Index: id})
	eventually(c.t, "the erasure", func() bool { return c.request(id).ArgumentsErased })
}

func TestSlackShowsErasableArguments(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack)
	c.addSlack("chat")
	id := c.askWithArguments(`{"payee":"MARKER","rate":0.10}`)
	card := c.slackMessages(1)[0]
	if _, ok := card.Button("approve"); !ok || !strings.Contains(fmt.Sprint(card.Texts()), `Parameters: {"payee":"MARKER","rate":0.10}`) {
		t.Errorf("got %q, want the arguments and a button", card.Texts())
	}
	if want := ` wants to run pay (payee: "MARKER", rate: 0.10).`; !strings.Contains(fmt.Sprint(card.Texts()), want) {
		t.Errorf("got %q, want the sentence %q", card.Texts(), want)
	}

	c.askWithArguments(`{"content":"` + strings.Repeat("x", 500_000) + `","path":"/etc/hosts"}`)
	large := c.slackMessages(2)[1]
	_, button := large.Button("approve")
	if text := fmt.Sprint(large.Texts()); button || !strings.Contains(text, "(499882 more bytes)") || !strings.Contains(text, `path: "/etc/hosts"`) {
		t.Errorf("got %q, want abbreviated arguments and no button", text)
	}

	c.eraseArguments(id)
	c.click(card, "approve", "U00", "erased")
	c.click(card, "deny", "U00", "denied")
	eventually(t, "a card without the arguments", func() bool {
		text := fmt.Sprint(c.slack.Messages()[0].Texts())
		return strings.Contains(text, "Parameters: erased") && !strings.Contains(text, "MARKER")
	})
}

func TestEmailPageShowsErasableArguments(t *testing.T) {
	lane.System(t)
	mail := mailpit.Start(t)
	c := newChannelTest(t, 1, kind.AssuranceEmail)
	c.addEmail(mail.SMTP)
	id := c.askWithArguments(`{"payee":"MARKER"}`)
	m := mail.Await(t, "a0@example.com", "approval")
	if !strings.Contains(m.Subject, " wants to run pay: Approval request ") || !strings.Contains(m.Text, "(the agent's own)") {
		t.Errorf("got the mail %v, want the operation in the subject and the account described", m)
	}
	path, code := mailedCode(t, m)
	if page := c.hook("POST", path, nil, "code="+code, 200); !strings.Contains(page, "MARKER") || strings.Contains(fmt.Sprint(m), "MARKER") {
		t.Errorf("got the mail %v and the page %s, want the arguments only on the page", m, page)
	}
	c.eraseArguments(id)
	page := c.hook("POST", path, nil, "code="+code, 200)
	if strings.Contains(page, "MARKER") || strings.Contains(page, `value="approve"`) || !strings.Contains(page, "erased, so the request cannot be approved") {
		t.Errorf("got the page %s, want one that says that the arguments were erased", page)
	}
}
