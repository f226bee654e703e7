package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/test/fakes/slack"
	"github.com/creto-systems/creto/test/lane"
)

func newSlackService(t *testing.T, api string) (*Service, *endpoint) {
	s := New(Config{Dialer: NewDialer(Loopback()), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(s.Close)
	return s, &endpoint{name: "chat", Config: channel.Config{
		Settings: channel.Settings{Conversation: slack.Conversation, App: slack.App, APIURL: api},
		Secrets:  channel.Secrets{BotToken: slack.BotToken, AppToken: slack.AppToken},
	}}
}

func awaitSlack(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !ok() {
		if !sleepUnless(ctx, 5*time.Millisecond, nil) {
			t.Fatalf("%s: not within a minute", what)
		}
	}
}

func TestSlackRateLimits(t *testing.T) {
	lane.Integration(t)
	api := slack.Start(t)
	s, e := newSlackService(t, api.URL)
	check := func(what string, pause time.Duration) {
		_, err := s.sendSlack(t.Context(), e, &notice{Delivery: new(outbox.Delivery), title: "title", summary: "summary"})
		if got, ok := errors.AsType[*outbox.SendError](err); !ok || !got.RateLimited || got.Scope != "chat.postMessage" || got.RetryAfter != pause {
			t.Errorf("%s: got %#v, want a rate limit of chat.postMessage for %s", what, err, pause)
		}
	}
	for header, pause := range map[string]time.Duration{"10": 10 * time.Second, "": 0, "soon": 0} {
		api.Limit("chat.postMessage", 1, header)
		check("Retry-After: "+header, pause)
	}
	for _, code := range []string{"ratelimited", "rate_limited"} {
		api.SetError("chat.postMessage", code)
		check(code, 0)
	}
}

func TestLinkReconnects(t *testing.T) {
	lane.Integration(t)
	api := slack.Start(t)
	s, e := newSlackService(t, api.URL)
	var links sync.WaitGroup
	t.Cleanup(links.Wait)
	s.setSocketChannels(t.Context(), []socketChannel{{endpoint: e}}, &links)
	l := s.sockets.linkOf(e.tenant, e.name, e.credential())
	for id, end := range []func(){func() { api.Disconnect("warning") }, api.Drop, func() { api.Disconnect("link_disabled") }} {
		awaitSlack(t, "the next connection", func() bool { open := api.Connections(); return len(open) == 1 && open[0].ID == id+1 })
		if err := api.Deliver(t.Context(), slack.App, []byte(`{"type": "shortcut"}`)); err != nil {
			t.Fatal(err)
		}
		end()
	}
	awaitSlack(t, "the reason", func() bool { _, _, problem := l.status(); return strings.Contains(problem, "turn on Socket Mode") })
	s.setSocketChannels(t.Context(), nil, &links)
	awaitSlack(t, "no connection", func() bool { return len(api.Connections()) == 0 })
}

// The URL that the API returns gets the same checks as the API's own.
func TestSocketURLIsChecked(t *testing.T) {
	lane.Integration(t)
	var reached atomic.Bool
	forbidden := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached.Store(true) }))
	defer forbidden.Close()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"ok": true, "url": "ws://%s/?ticket=hidden"}`, forbidden.Listener.Addr())
	}))
	defer api.Close()
	s, e := newSlackService(t, api.URL)
	s.cfg.Dialer = NewDialer(nil) // s.http can still reach the API
	if _, err := s.openSocket(t.Context(), e.credential()); !errors.Is(err, errForbiddenAddress) || strings.Contains(err.Error(), "hidden") || reached.Load() {
		t.Errorf("got %v, want a forbidden address, without the ticket and without a connection", err)
	}
	for text, want := range map[string]bool{"wss://slack.example/": true, "ws://slack.example/": false, "https://slack.example/": false, "": false} {
		if got := isSocketURL(text); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}

func TestReconnectDelay(t *testing.T) {
	for failures, most := range map[int]time.Duration{0: 0, 1: minReconnect, 3: 4 * minReconnect, 1000: maxReconnect} {
		if got := reconnectDelay(failures, errSocketLost); got < most/2 || got > most {
			t.Errorf("%d failures: got %s, want %s to %s", failures, got, most/2, most)
		}
	}
	if got := reconnectDelay(1, &outbox.SendError{RetryAfter: 2 * time.Minute}); got != 2*time.Minute {
		t.Errorf("got %s, want Slack's Retry-After", got)
	}
}

func TestTaskGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g taskGroup
		var finished, aborted atomic.Int32
		caller, cancel := context.WithCancel(t.Context())
		cancel()
		work := func(d time.Duration) func(context.Context) {
			return func(ctx context.Context) {
				if sleepUnless(ctx, d, nil) {
					finished.Add(1)
				} else {
					aborted.Add(1)
				}
			}
		}
		for range maxTasks + 1 {
			g.start(caller, "busy", work(time.Second))
		}
		g.start(caller, "other", work(time.Hour))
		draining, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if g.drain(draining); finished.Load() != maxTasks || g.start(caller, "late", work(0)) {
			t.Errorf("got %d finished tasks, want %d and no new one after drain", finished.Load(), maxTasks)
		}
		if g.abort(); aborted.Load() != 1 {
			t.Errorf("got %d aborted tasks, want 1", aborted.Load())
		}
	})
}

func FuzzSlackEnvelope(f *testing.F) {
	f.Add([]byte(`{"type":"interactive","envelope_id":"1","payload":{"type":"block_actions","actions":[{"action_id":"deny",` +
		`"action_ts":"1700000000.1","value":"7:` + strings.Repeat("ab", 32) + `:"}]}}`))
	f.Add([]byte(`{"type":"hello","connection_info":{"app_id":"A1"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := parseClick(parseEnvelope(data).Payload)
		if now := time.Unix(1700000000, 0); err == nil && c.isRecent(now) && c.isRecent(now.Add(3*maxClickAge)) {
			t.Errorf("the action_ts %q is still recent when the ledger has forgotten the click", c.Actions[0].TS)
		}
	})
}

func FuzzSlackText(f *testing.F) {
	f.Add("a &lt; b <!channel>")
	f.Add(strings.Repeat("x", maxSlackText-2) + "&")
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "")
		escaped, whole := escapeSlack(text)
		shown := slack.Text{Text: escaped}.Shown()
		if whole && shown != text || !whole && !strings.HasPrefix(text, strings.TrimSuffix(shown, "… (truncated)")) {
			t.Errorf("Slack shows %q for %q", shown, text)
		}
		if strings.ContainsAny(escaped, "<>") || utf8.RuneCountInString(escaped) > 2000 {
			t.Errorf("got %q, want at most 2,000 characters and no control character", escaped)
		}
	})
}
