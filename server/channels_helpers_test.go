package server

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/fakes/slack"
)

// channelTest has approvers with the addresses aN@example.com and the Slack users U0N. A payment asks
// the first two for ten minutes, then also the third.
type channelTest struct {
	*approvalTest
	slack *slack.Server
	keys  int
}

type encodeFunc func() ([]byte, error)

func (f encodeFunc) Encode() ([]byte, error) { return f() }

func newChannelTest(t *testing.T, nodes int, least kind.Assurance, channels ...string) *channelTest {
	c := &channelTest{approvalTest: newApprovalTest(t, nodes), slack: slack.Start(t)}
	for i := range c.approvers {
		c.setApprover(i, "finance")
	}
	chains, err := kind.EncodeChains([]kind.Chain{{Name: "finance", MinAssurance: least, Channels: channels, Steps: []kind.Step{
		{Eligible: []nhi.ID{c.approvers[0]}, Groups: []string{"finance"}, Approve: 1, Deny: 1, Timeout: int64(10 * time.Minute)},
		{Eligible: []nhi.ID{c.approvers[2]}, Approve: 1, Deny: 1, Timeout: int64(10 * time.Minute)},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	c.setApprover(2)
	c.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
	})
	return c
}

// withAddendum submits an event of the authority whose body names a JSON addendum.
func (c *channelTest) withAddendum(name string, data any, body func(nhi.Digest) ([]byte, error)) uint64 {
	text, err := json.Marshal(data)
	if err != nil {
		c.t.Fatal(err)
	}
	addendum, digest := approvalapi.NewAddendum(text)
	e := c.event(c.Tenant, c.Authority, name, encodeFunc(func() ([]byte, error) { return body(digest) }))
	e.Addenda = []nhi.Digest{digest}
	envelope := c.sign(c.AuthorityKey, e)
	envelope.Addenda = []*cretov1.Addenda{{Items: []*cretov1.Addendum{{Salt: addendum.Salt[:], Data: text}}}}
	resp, err := cretov1.NewEventServiceClient(c.dial(0, c.ReadToken, false)).Submit(c.t.Context(),
		&cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{envelope}})
	if err != nil || resp.GetResults()[0].GetOutcome() != "accepted" {
		c.t.Fatalf("%s: got %v, %v, want accepted", name, resp, err)
	}
	return resp.GetResults()[0].GetIndex()
}

func (c *channelTest) setApprover(i int, groups ...string) {
	contact := kind.Contact{Email: fmt.Sprintf("a%d@example.com", i), SlackUser: fmt.Sprint("U0", i)}
	c.withAddendum(kind.SetApprover, contact, func(d nhi.Digest) ([]byte, error) {
		return kind.EncodeBody(&kind.ApproverBody{Human: c.approvers[i], Groups: groups, Contact: d, Slack: kind.SlackDigest(c.Tenant, contact.SlackUser)})
	})
}

func (c *channelTest) set(name, channelType string, config channel.Config) uint64 {
	if err := channel.Prepare(name, channelType, &config); err != nil {
		c.t.Fatal(err)
	}
	return c.withAddendum(outbox.KindSet, config, func(d nhi.Digest) ([]byte, error) {
		return outbox.Encode(&outbox.SetBody{Name: name, Type: channelType, Config: d})
	})
}

func (c *channelTest) addSlack(name string) uint64 {
	return c.set(name, channel.Slack, channel.Config{
		Settings: channel.Settings{Conversation: slack.Conversation, Team: slack.Team, App: slack.App, APIURL: c.slack.URL},
		Secrets:  channel.Secrets{BotToken: slack.BotToken, SigningSecret: slack.SigningSecret},
	})
}

func (c *channelTest) addEmail(smtp string, to ...string) {
	c.set("mail", channel.Email, channel.Config{Settings: channel.Settings{SMTP: smtp, From: "Creto <creto@example.com>", To: to}})
}

type receivedHook struct {
	header http.Header
	body   []byte
	Type   string
	Data   map[string]any
}

// receiver is a webhook's endpoint.
type receiver struct {
	config channel.Config

	mu    sync.Mutex
	hooks []receivedHook
}

// addWebhook adds a channel whose receiver answers with statuses in turn, and then with 204.
func (c *channelTest) addWebhook(name string, statuses ...int) *receiver {
	r := new(receiver)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		h := receivedHook{header: req.Header}
		h.body, _ = io.ReadAll(req.Body)
		if err := json.Unmarshal(h.body, &h); err != nil {
			c.t.Errorf("got %s %s, want JSON", req.Method, req.URL)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		status := http.StatusNoContent
		if len(r.hooks) < len(statuses) {
			status = statuses[len(r.hooks)]
		}
		r.hooks = append(r.hooks, h)
		w.Header().Set("Location", "/moved")
		w.WriteHeader(status)
	}))
	c.t.Cleanup(server.Close)
	r.config = channel.Config{
		Settings: channel.Settings{URL: server.URL, Approvers: c.approvers[:1]}, Secrets: channel.Secrets{SigningSecret: channel.NewSecret()},
	}
	c.set(name, channel.Webhook, r.config)
	return r
}

func (r *receiver) received() []receivedHook {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.hooks)
}

func (c *channelTest) ask() uint64 {
	c.keys++
	id, _ := c.open(fmt.Sprintf(`"idempotency_key": "%d"`, c.keys))
	return id
}

func (c *channelTest) leader() *Server {
	var leader int
	eventually(c.t, "a leader", func() bool { leader = c.Leader(); return leader >= 0 })
	return c.Servers()[leader]
}

func (c *channelTest) read(fn func(*approvalapi.State)) {
	eventually(c.t, "a read", func() bool {
		return c.leader().newApprovalService().Current(c.t.Context(), c.Tenant, func(s *approvalapi.State) error { fn(s); return nil }) == nil
	})
}

func (c *channelTest) request(id uint64) (a *oversight.Approval) {
	c.read(func(s *approvalapi.State) { a, _ = oversight.GetApproval(s.View, id) })
	return a
}

func (c *channelTest) status(name string) (status outbox.Status) {
	c.read(func(s *approvalapi.State) { status = outbox.GetStatus(s.View, name) })
	return status
}

// drain waits until no message is queued.
func (c *channelTest) drain() {
	c.t.Helper()
	eventually(c.t, "an empty outbox", func() (empty bool) {
		c.read(func(s *approvalapi.State) {
			empty = true
			s.Scan(outbox.TableMessage, nil, nil, false, func(_, _ []byte) bool { empty = false; return false })
		})
		return empty
	})
}

// unchanged checks that fn adds nothing to the tenant's log.
func (c *channelTest) unchanged(fn func()) {
	c.t.Helper()
	c.drain()
	var before, after uint64
	c.read(func(s *approvalapi.State) { before = s.NextIndex() })
	fn()
	if c.read(func(s *approvalapi.State) { after = s.NextIndex() }); after != before {
		c.t.Errorf("got %d new events, want none", after-before)
	}
}

// hook sends a request to the last node and returns the response's body.
func (c *channelTest) hook(method, path string, header http.Header, body string, want int) string {
	c.t.Helper()
	origin := c.Servers()[len(c.Servers())-1].consoleOrigin()
	req, err := http.NewRequestWithContext(c.t.Context(), method, origin+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	if header != nil {
		req.Header = header
	}
	resp, err := c.client.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != want {
		c.t.Errorf("%s %s: got %d %s, want %d", method, path, resp.StatusCode, text, want)
	}
	return string(text)
}

// click presses a button in the channel "chat" and checks what the user is told.
func (c *channelTest) click(card slack.Message, button, user, want string) {
	c.t.Helper()
	before, body := len(c.slack.Messages()), slack.Click(card, button, user)
	c.hook("POST", channel.CallbackPath(channel.Slack, c.Tenant, "chat"), slack.Sign(body, time.Now()), body, 200)
	eventually(c.t, "an ephemeral reply", func() bool { return len(c.slack.Messages()) > before })
	if reply := c.slack.Messages()[before]; reply.User != user || !strings.Contains(reply.Text, want) {
		c.t.Errorf("got the reply %+v, want %q for %s alone", reply, want, user)
	}
}

// slackMessages waits for the outbox and checks how many messages Slack has.
func (c *channelTest) slackMessages(want int) []slack.Message {
	c.t.Helper()
	c.drain()
	messages := c.slack.Messages()
	if len(messages) != want {
		c.t.Fatalf("got the Slack messages %+v, want %d", messages, want)
	}
	return messages
}
