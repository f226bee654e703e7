package messagesidecar

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/enforce/sidecar"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/lane"
)

// fake is a mailbox and a name directory.
type fake struct {
	Mailbox
	err       error // of Send
	namesErr  error
	inbox     []*mailbox.Message
	entries   []names.Entry
	sent      [][]byte
	to        nhi.ID
	options   mailbox.SendOptions
	loads     int
	refreshes atomic.Int32
}

func (f *fake) Init(context.Context, mailbox.InitOptions) (*mailbox.Info, error) {
	f.refreshes.Add(1)
	return new(mailbox.Info), nil
}

func (f *fake) Flush(context.Context) error { return nil }

func (f *fake) Send(_ context.Context, to nhi.ID, content []byte, o mailbox.SendOptions) (*mailbox.Sent, error) {
	f.sent, f.to, f.options = append(f.sent, content), to, o
	return &mailbox.Sent{ID: 1<<53 + 1}, f.err
}

func (f *fake) Receive(ctx context.Context, o mailbox.ReceiveOptions) ([]*mailbox.Message, error) {
	select {
	case <-time.After(o.Wait):
		return f.inbox, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func newFake() (*fake, *Handler) {
	f := &fake{entries: []names.Entry{{ID: nhi.ID{2}, Name: "bob"}}}
	return f, New(Config{
		Mailbox: f, Logger: slog.New(slog.DiscardHandler),
		Explain:    func(err error) (string, string) { return err.Error(), "" },
		LocalAgent: func(name string) (nhi.ID, bool) { return nhi.ID{5}, name == "local" },
		Names: func(context.Context) (*names.Directory, error) {
			f.loads++
			return names.NewDirectory(names.Identity, nhi.ID{1}, f.entries), f.namesErr
		},
	})
}

func post(h http.Handler, route, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/messages/"+route, strings.NewReader(body)))
	return w
}

func want(t *testing.T, w *httptest.ResponseRecorder, status int, text string) {
	t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("got %d %.300s, want %d with %s", w.Code, w.Body, status, text)
	}
}

func TestContentIsUnchanged(t *testing.T) {
	f, h := newFake()
	largest := bytes.Repeat([]byte{0xff}, kind.MaxContent)
	for field, content := range map[string]string{
		`"text":""`:                          "",
		`"text":"a\u0000\ud83d\ude00\ufffd"`: "a\x00😀\ufffd",
		`"text":"\\ud800"`:                   `\ud800`,
		`"content":"7aCA/wA="`:               "\xed\xa0\x80\xff\x00",

		`"text":"` + strings.Repeat(`\u0000`, kind.MaxContent) + `"`:     string(make([]byte, kind.MaxContent)),
		`"content":"` + base64.StdEncoding.EncodeToString(largest) + `"`: string(largest),
	} {
		f.sent = nil
		want(t, post(h, "send", `{"to":"bob","reply_to":"9007199254740993","ttl_seconds":5,`+field+`}`), 200, `"id":"9007199254740993"`)
		if len(f.sent) != 1 || string(f.sent[0]) != content || f.options != (mailbox.SendOptions{ReplyTo: 1<<53 + 1, TTL: 5 * time.Second}) {
			t.Errorf("%.40s: sent %.40q with %+v", field, f.sent, f.options)
		}
	}
}

func TestBadRequests(t *testing.T) {
	f, h := newFake()
	for _, c := range []struct {
		route, body string
		status      int
		text        string
	}{
		{"send", `{"to":"bob","text":"\ud800"}`, 400, "surrogate"},
		{"send", `{"to":"bob","text":"\udc00\ud800"}`, 400, "surrogate"},
		{"send", "{\"to\":\"bob\",\"text\":\"\xff\"}", 400, "invalid UTF-8"},
		{"send", `{"to":"bob"}`, 400, "either"},
		{"send", `{"to":"bob","text":"","content":""}`, 400, "either"},
		{"send", `{"to":"bob","content":"hello"}`, 400, "base64"},
		{"send", `{"to":"bob","text":1}`, 400, `field \"text\" has the wrong type`},
		{"send", `{"to":"bob","text":"","ttl":1}`, 400, "unknown field"},
		{"send", `{"to":"bob","text":"","ttl_seconds":0}`, 400, `"code":"ttl"`},
		{"send", `{"to":"bob","text":"","content_type":"a\n"}`, 400, "content type"},
		{"send", `{"to":"bob","text":""}{}`, 400, "more than one"},
		{"send", `{"text":""}`, 400, "recipient"},
		{"send", `[]`, 400, "JSON object"},
		{"send", `{"to":"bob","text":"` + strings.Repeat("a", kind.MaxContent+1) + `"}`, 413, `"code":"too_large"`},
		{"send", strings.Repeat(" ", maxBody+1), 413, `"code":"too_large"`},
		{"receive", `{"limit":257}`, 400, "limit"},
		{"receive", `{"wait_ms":60001}`, 400, "wait_ms"},
		{"ack", `{}`, 400, "ids"},
		{"ack", `{"ids":[1.5]}`, 400, "decimal integer"},
		{"status", ``, 400, "message ID"},
		{"disclose", `{"id":1}`, 400, "either"},
	} {
		want(t, post(h, c.route, c.body), c.status, c.text)
	}
	if len(f.sent) != 0 {
		t.Errorf("sent %d messages, want none", len(f.sent))
	}
}

func TestErrorCodes(t *testing.T) {
	refused := func(state creto.State, outcome verify.OutcomeCode) error {
		return &creto.RefusedError{Result: &creto.Result{State: state, Outcome: outcome, Detail: []byte{0xa0}}}
	}
	f, h := newFake()
	for _, c := range []struct {
		err    error
		status int
		text   string
	}{
		{kind.ReasonMailboxFull, 429, `"code":"mailbox_full"`},
		{refused(creto.StateSequenced, verify.OutcomeQuotaExhausted), 429, `"detail":"oA=="`},
		{refused(creto.StateSequenced, verify.OutcomeRevoked), 403, `"code":"revoked"`},
		{refused(creto.StateStale, 0), 503, `"code":"unavailable"`},
		{&mailbox.KeyError{Reason: mailbox.ErrKeyChanged, Fingerprint: "f"}, 409, `"fingerprint":"f"`},
		{fmt.Errorf("%w: %w", mailbox.ErrStore, mailbox.ErrPending), 503, `"code":"pending"`},
		{status.Error(codes.Unavailable, "no leader"), 503, `"code":"unavailable"`},
		{status.Error(codes.FailedPrecondition, "level"), 501, `"code":"unsupported"`},
		{errors.New("other"), 500, `"code":"internal"`},
	} {
		f.err = c.err
		want(t, post(h, "send", `{"to":"bob","text":""}`), c.status, c.text)
	}
	want(t, post(Disabled(), "send", ""), 501, "--messages")
}

func TestGuideListsEveryCode(t *testing.T) {
	lane.Reads(t, "docs/guides/messaging-sdks.md")
	guide, err := os.ReadFile("../../docs/guides/messaging-sdks.md")
	if err != nil {
		t.Fatal(err)
	}
	for code, p := range problems {
		listed := false
		for line := range strings.Lines(string(guide)) {
			listed = listed || strings.HasPrefix(line, fmt.Sprintf("| %d |", p.status)) && strings.Contains(line, "`"+code+"`")
		}
		if !listed {
			t.Errorf("the guide does not list %s with status %d", code, p.status)
		}
	}
}

func TestUnreadableMessageHasNoContent(t *testing.T) {
	f, h := newFake()
	want(t, post(h, "receive", ""), 200, `{"messages":[]}`)
	f.inbox = []*mailbox.Message{{ID: 1}, {ID: 2, Err: mailbox.ErrAltered}}
	w := post(h, "receive", "")
	want(t, w, 200, `"last_resort":false,"content":""},{"id":"2"`)
	want(t, w, 200, `"last_resort":false,"unreadable":{"code":"altered"`)
}

func TestNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFake()
		send := func(to string, wantID nhi.ID, wantLoads int) {
			t.Helper()
			want(t, post(h, "send", `{"text":"","to":"`+to+`"}`), 200, wantID.String())
			if f.to != wantID || f.loads != wantLoads {
				t.Errorf("%s: sent to %s after %d loads, want %s after %d", to, f.to, f.loads, wantID, wantLoads)
			}
		}
		send(nhi.ID{9}.String(), nhi.ID{9}, 0)
		send("bob", nhi.ID{2}, 1)
		send("bob", nhi.ID{2}, 1)
		f.entries = []names.Entry{{ID: nhi.ID{2}, Name: "bob"}, {ID: nhi.ID{3}, Name: "new"}}
		send("new", nhi.ID{3}, 2)

		f.entries = []names.Entry{{ID: nhi.ID{3}, Name: "new"}, {ID: nhi.ID{4}, Name: "new"}}
		time.Sleep(nameLifetime)
		want(t, post(h, "send", `{"text":"","to":"bob"}`), 404, "unknown_name")
		want(t, post(h, "send", `{"text":"","to":"new"}`), 400, "ambiguous_name")
		f.namesErr = status.Error(codes.PermissionDenied, "strict tenant")
		want(t, post(h, "send", `{"text":"","to":"bob"}`), 403, "names_unavailable")
		send("local", nhi.ID{5}, 6)
	})
}

func TestLongPollsBlockNeitherCallsNorShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFake()
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { h.Run(ctx) })
		time.Sleep(2*refreshInterval + time.Second)
		if n := f.refreshes.Load(); n != 3 {
			t.Errorf("got %d refreshes without calls, want 3", n)
		}

		start := time.Now()
		for range maxReceives {
			wg.Go(func() { want(t, post(h, "receive", `{"wait_ms":60000}`), 503, "shutting down") })
		}
		synctest.Wait()
		want(t, post(h, "receive", ""), 503, `"code":"busy"`)
		want(t, post(h, "send", `{"to":"bob","text":""}`), 200, `"id"`)
		stop()
		wg.Wait()
		if waited := time.Since(start); waited != 0 {
			t.Errorf("waited %v, want no wait", waited)
		}
	})
}

func TestHostAndTokenChecksCoverMessages(t *testing.T) {
	_, h := newFake()
	guarded := sidecar.New(sidecar.Config{Token: "secret", Messages: h})
	call := func(host, token, route string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://"+host+"/v1/messages/"+route, nil)
		r.Header.Set("Authorization", "Bearer "+token)
		guarded.ServeHTTP(w, r)
		return w
	}
	for _, route := range []string{"info", "send", "receive", "ack", "status", "disclose"} {
		want(t, call("127.0.0.1", "wrong", route), 401, "token")
		want(t, call("sidecar.invalid", "secret", route), 403, "Host")
	}
	want(t, call("127.0.0.1", "secret", "receive"), 200, "messages")
}

// FuzzDecodeBody checks that decoding never replaces a character and never refuses valid text.
func FuzzDecodeBody(f *testing.F) {
	for _, seed := range []string{`a`, `\ud800`, `\ud83d\ude00`, `\\ud800`, `\\\ud800`, `\ud800\u`, "\xff", `\`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var r sendRequest
		if decodeBody([]byte(`{"text":"`+text+`"}`), &r) == nil && r.Text != nil && strings.Contains(*r.Text, "\ufffd") &&
			!strings.Contains(text, "\ufffd") && !strings.Contains(strings.ToLower(text), `\ufffd`) {
			t.Errorf("%q decodes to %q", text, *r.Text)
		}
		if !utf8.ValidString(text) {
			return
		}
		body, err := json.Marshal(map[string]string{"text": text})
		if err != nil {
			t.Fatal(err)
		}
		if err := decodeBody(body, &r); err != nil || *r.Text != text {
			t.Errorf("%q does not survive encoding: %v", text, err)
		}
	})
}
