//go:build linux

package company

import (
	"archive/zip"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/slack"
	"github.com/creto-systems/creto/test/internal/expect"
)

// credentialStory has a unique marker in each credential, and looks for them in whatever people get.
type credentialStory struct {
	*company
	began                    time.Time
	markers                  []string
	owner, approver, auditor *person
	claude                   *claudeSession
	requests                 []string // that needed approval
}

func (s *credentialStory) marker() string {
	s.markers = append(s.markers, "m4rk"+strings.ToLower(rand.Text()[:16])+rand.Text()[:16])
	return s.markers[len(s.markers)-1]
}

// wantMasked requires a text to have its parts, and no marker.
func (s *credentialStory) wantMasked(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for i, marker := range s.markers {
		if strings.Contains(text, marker) {
			t.Errorf("%s has credential %d", what, i+1)
		}
	}
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%.1500s", what, part, text)
		}
	}
}

func (s *credentialStory) wantMaskedOutput(t *testing.T, p *person, command string, parts ...string) {
	t.Helper()
	r := p.try(t, strings.Fields(command)...)
	if s.wantMasked(t, r.prompt, r.stdout+r.stderr, parts...); r.code != 0 {
		t.Error(r)
	}
}

func (s *credentialStory) wantMaskedPage(t *testing.T, p *person, path string, parts ...string) {
	t.Helper()
	s.wantMasked(t, p.name+"'s page "+path, p.browser.Get(t, s.console(path)).Body, parts...)
}

func (s *credentialStory) wantMaskedFiles(t *testing.T, files fs.FS) {
	t.Helper()
	expect.NoError(t, fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, name)
		s.wantMasked(t, "the file "+name, string(data))
		return err
	}))
}

const (
	masked        = "[masked-1]"
	hasCredential = "The call has a credential"
)

// credentialsInCalls: Kira's agent writes passwords and tokens into its calls. They run as written, and
// Kira and her approver learn of them, but only a tenant admin's export for policy replay has them.
func credentialsInCalls(t *testing.T, c *company) {
	s := &credentialStory{
		company: c, began: time.Now(),
		owner: c.hireInto(t, "kira", "research"), approver: c.hireInto(t, "karl", "research"), auditor: c.hireInto(t, "kemal", "audit"),
	}
	indent := find(t, readFile(t, c.hosts[0].path("data/node.yaml")), `\nchannels:(\n +)`)
	c.restartWith(t, "\nchannels:", "\nchannels:"+indent+"allow_networks: [127.0.0.0/8]")
	defer func() {
		c.restartWith(t, "", "")
		c.awaitReadiness(t, "ready")
	}()
	c.awaitReadiness(t, "ready")
	wantMessages := s.addChannels(t)
	for _, p := range []*person{s.owner, s.approver, s.auditor} {
		p.signIn(t)
		p.login(t)
	}
	s.auditor.write(t, "trust.txt", readFile(t, c.operator.path("cluster/trust.txt")))
	s.claude = s.owner.runClaude(t)
	s.makeCalls(t)
	wantMessages()
	s.readPagesAndAnswers(t)
	s.approver.decide(t, s.requests[2], "deny")
	s.readEvidence(t)
	s.readExports(t)
	s.wantMaskedFiles(t, os.DirFS(s.auditor.home))
}

// addChannels adds Slack and a webhook. Its result checks all messages, and removes them.
func (s *credentialStory) addChannels(t *testing.T) (wantMessages func()) {
	chat := slack.Start(t)
	var mu sync.Mutex
	var posted []byte
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		posted = append(posted, body...)
	}))
	t.Cleanup(receiver.Close)
	s.admin.loginAs(t, "tenant-admin")
	s.admin.write(t, "bot", slack.BotToken)
	s.admin.write(t, "signing", slack.SigningSecret)
	s.admin.change(t, fmt.Sprintf("channel add slack chat --conversation %s --team %s --app %s --bot-token-file bot --signing-secret-file signing --api-url %s",
		slack.Conversation, slack.Team, slack.App, chat.URL))
	s.admin.change(t, "channel add webhook tickets --url "+receiver.URL)
	return func() {
		var inSlack, inWebhook, inMail string
		expect.Eventually(t, "messages about the requests", func() error {
			mu.Lock()
			defer mu.Unlock()
			inSlack, inWebhook, inMail = string(marshal(t, chat.Messages())), string(posted), ""
			for _, m := range s.mail.Mails() {
				inMail += m.Subject + m.Body
			}
			last := s.requests[len(s.requests)-1]
			if !strings.Contains(inSlack, "DROP TABLE carts") || !strings.Contains(inWebhook, `"`+last+`"`) || len(s.mailedAbout(last)) == 0 {
				return fmt.Errorf("got %s in Slack, and %s in the webhook", inSlack, inWebhook)
			}
			return nil
		})
		s.wantMasked(t, "Slack", inSlack, masked, hasCredential)
		s.wantMasked(t, "the webhook", inWebhook, `"credentials":1`)
		s.wantMasked(t, "the mail", inMail, "Credential: The call has one")
		s.admin.change(t, "channel remove chat")
		s.admin.change(t, "channel remove tickets")
	}
}

func (s *credentialStory) makeCalls(t *testing.T) {
	// An allowed call, whose owner is told at once.
	write := object{"id": "toolu_" + rand.Text(), "name": "Write", "input": object{"file_path": "settings.py", "content": `STRIPE = "sk_live_` + s.marker() + `"`}}
	if answer := s.claude.answer(t, "PreToolUse", write); answer.Refusal != "" || !strings.Contains(answer.Message, "has a credential") {
		t.Errorf("got %+v, want the call allowed with a warning", answer)
	}
	s.claude.hook(t, "PostToolUse", write)

	// An approval covers the exact call, and not one that looks the same to the approver.
	push := func(token string) string {
		return "git push --force https://kira:" + token + "@git.example.com/app main"
	}
	approved := push(s.marker())
	request := s.claude.wantWaits(t, approved)
	s.wantMasked(t, "the approver's page", s.approver.decide(t, request, "approve"), masked+"@git.example.com/app", hasCredential)
	other, imitation := s.claude.wantWaits(t, push(s.marker())), s.claude.wantWaits(t, "git push --force origin '"+masked+"'")
	s.claude.wantRuns(t, approved)
	s.wantMaskedPage(t, s.approver, "/approvals/"+imitation, "[literal:masked-1]", "imitates a mask")
	s.approver.decide(t, imitation, "deny")

	// A suggestion neither runs with the mask nor gets its value.
	page := s.approver.browser.Get(t, s.console("/approvals/"+other))
	edit := url.Values{"choice": {"edit"}, "ballot": {page.Field(t, "ballot")}, "parameters": {`{"command": "echo ` + masked + `"}`}}
	s.approver.wantRefused(t, page.URL+"/decide", edit, "have a mask")
	edit.Set("parameters", `{"command": "GH_TOKEN=`+s.marker()+` git push origin main"}`)
	s.approver.browser.Decide(t, page.URL, edit)

	drop := s.claude.wantWaits(t, "PGPASSWORD="+s.marker()+" psql -h db.example.org -c 'DROP TABLE carts'")
	s.wantMaskedPage(t, s.approver, "/approvals", "DROP TABLE carts", hasCredential)
	s.requests = []string{request, other, drop}
}

func (s *credentialStory) readPagesAndAnswers(t *testing.T) {
	for _, p := range []*person{s.owner, s.approver, s.auditor, s.admin} {
		for _, request := range s.requests {
			s.wantMaskedPage(t, p, "/approvals/"+request, masked, hasCredential)
			// An engineer's login is their agent's. It reads only its own requests, and must get their suggestions.
			if p == s.approver || p == s.owner && request == s.requests[1] {
				continue
			}
			s.wantMaskedOutput(t, p, "approval show "+request, masked, hasCredential)
			s.wantMaskedOutput(t, p, "approval show -o json "+request, `"arguments_masked": true`)
		}
		s.wantMaskedOutput(t, p, "approval list -o json")
		for _, path := range []string{"/", "/approvals", "/activity", "/denials", "/timeline?session=" + s.claude.session} {
			s.wantMaskedPage(t, p, path)
		}
	}
	for _, p := range []*person{s.owner, s.auditor, s.admin} {
		s.wantMaskedOutput(t, p, "activity masked -o csv --person "+s.owner.id, "PGPASSWORD="+masked, "settings.py")
		s.wantMasked(t, "the console's CSV file", p.browser.Post(t, s.console("/activity"), url.Values{"q": {"masked"}, "format": {"csv"}}).Body, masked)
		s.wantMaskedOutput(t, p, "agent timeline -o json --session "+s.claude.session, masked)
		for _, request := range s.requests {
			s.wantMaskedPage(t, p, "/events/"+request, masked)
			s.wantMaskedOutput(t, p, "event get --addenda "+request, masked)
		}
		// A search must not confirm a guess.
		for _, search := range [][]string{{"activity", "-q", "m4rk"}, {"activity", "-q", "--file", "m4rk"}} {
			if r := p.try(t, search...); r.code != 0 || r.stdout != "" {
				t.Errorf("want no call:\n%s", r)
			}
		}
	}
}

func (s *credentialStory) readEvidence(t *testing.T) {
	verify := func(path string, parts ...string) {
		t.Helper()
		s.wantMaskedOutput(t, s.auditor, "verify --trust trust.txt "+path, append(parts, "PASS", "could change a copy")...)
		s.wantMasked(t, "Python's report on "+path, s.auditor.runPythonVerifier(t, "--trust", "trust.txt", path).stdout, "PASS", "could change a copy")
	}
	for _, request := range s.requests {
		name := request + ".creto-approval"
		s.wantMaskedOutput(t, s.auditor, "approval evidence "+request+" --out "+name)
		verify(name, "(masked, unproved)", masked)
		s.wantMasked(t, "the owner's evidence", s.owner.browser.Get(t, s.console("/approvals/"+request+"/evidence")).Body, masked)
	}
	s.wantMaskedOutput(t, s.auditor, "audit controls --out record")
	verify("record")
	wantRows(t, s.auditor.path("record/approvals.csv"), "request arguments arguments_state", `^`+s.requests[2]+`\|PGPASSWORD=\[masked-1\] psql.*\|masked and unproved$`)
	s.wantMaskedPage(t, s.auditor, "/record", masked, "masked and unproved")
	download := s.auditor.browser.Get(t, s.console("/record/download")).Body
	archive, err := zip.NewReader(strings.NewReader(download), int64(len(download)))
	expect.NoError(t, err)
	s.wantMaskedFiles(t, archive)
}

func (s *credentialStory) readExports(t *testing.T) {
	const export = "ledger export --out calls.creto-complete --arguments calls.creto-arguments"
	partial := s.auditor.try(t, strings.Fields(export)...)
	if s.wantMasked(t, partial.prompt, partial.stdout+partial.stderr, "only a tenant admin can export"); partial.code != 9 {
		t.Errorf("want exit code 9:\n%s", partial)
	}
	s.wantMaskedOutput(t, s.admin, export)
	if exact := readFile(t, s.admin.path("calls.creto-arguments")); !strings.Contains(exact, s.markers[0]) || !strings.Contains(exact, s.markers[1]) {
		t.Error("the admin's export for policy replay lacks the exact calls")
	}
	s.admin.creto(t, "policy", "init", "engineering", "--dir", "no-psql")
	s.admin.write(t, "no-psql/hard.cedar", readFile(t, s.admin.path("no-psql/hard.cedar"))+
		`@id("no-psql") forbid (principal, action == Action::"tool.Bash", resource) when { context has command && context.command like "*psql*" };`)
	s.wantMaskedOutput(t, s.admin, "policy replay --dir no-psql -o json --since "+s.began.UTC().Format(time.RFC3339), "PGPASSWORD="+masked)

	ctx, stop := context.WithCancel(t.Context())
	forward := s.auditor.command(ctx, strings.Fields("event forward --kind approval.request --parameters --file siem.jsonl --cursor siem.cursor")...)
	expect.NoError(t, forward.Start())
	expect.Eventually(t, "the last call in the SIEM's file", func() error {
		events, err := os.ReadFile(s.auditor.path("siem.jsonl"))
		if !slices.ContainsFunc(strings.Split(string(events), "\n"), func(e string) bool { return strings.Contains(e, "-h db.example.org") }) {
			return fmt.Errorf("got %d bytes without it: %v", len(events), err)
		}
		return nil
	})
	stop()
	_ = forward.Wait() // it was killed
}
