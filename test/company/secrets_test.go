//go:build linux

package company

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// secretsStory is a company whose services fail and quote its requests.
type secretsStory struct {
	*company
	model, guardrail, tools, receiver *quoter

	answers map[string]string // that the sender of a prompt got
	outputs map[string]string // that anybody else got
}

// TestSecrets has a marker in every secret and in the prompts. No marker may appear where people read.
// It has a company of its own, because its failures leave calls unresolved.
func TestSecrets(t *testing.T) {
	lane.E2E(t)
	s := &secretsStory{answers: map[string]string{}, outputs: map[string]string{}}
	s.company = startCompany(t, size{people: 160, teams: 2}, func(c *company) { s.addQuoters(t, c) })
	s.people["ada"].login(t)

	t.Run("the guardrail fails", s.guardrailFails)
	t.Run("MCP servers fail", s.toolsFail)
	t.Run("the provider fails", s.providerFails)
	t.Run("channels fail", s.channelsFail)
	t.Run("the identity provider fails", s.signInFails)
	t.Run("reports", s.collectReports)

	wantNoMarkers(t, s.answers, promptMarker)
	wantNoMarkers(t, s.outputs, "")
	wantNoMarkers(t, s.logsAndMails(t), "")
}

func (s *secretsStory) addQuoters(t *testing.T, c *company) {
	o := c.operator
	guardrailURL := find(t, readFile(t, o.path("creto.yaml")), `name: dlp, url: "([^"]+)"`)
	s.model, s.guardrail = startQuoter(t, c.providers["anthropic"].URL), startQuoter(t, guardrailURL)
	s.tools, s.receiver = startQuoter(t, c.wiki.URL), startQuoter(t, guardrailURL)

	o.edit(t, c.providers["anthropic"].URL, s.model.url+"/"+urlMarker("the provider's path")+"/service?code="+urlMarker("the provider's query"))
	o.edit(t, `url: "`+guardrailURL+`"`, `url: "`+s.guardrail.url+`/service", key_file: guardrail.key, key_header: X-Tenant`)
	o.write(t, "guardrail.key", secretMarker("the guardrail's key"))
	o.edit(t, `{name: wiki, url: "`+c.wiki.URL+`", key_file: wiki.key}`, fmt.Sprintf(
		"{name: header, url: %q, key_file: wiki.key, key_header: X-Wiki}\n  - {name: path, url: %q}\n  - {name: query, url: %q}",
		s.tools.url+"/service", s.tools.url+"/s/"+urlMarker("the MCP server's path")+"/service", s.tools.url+"/service?k="+urlMarker("the MCP server's query")))
	o.edit(t, "from: creto@example.com", "from: creto@example.com, username: creto, password_file: mail.password")
	o.write(t, "mail.password", secretMarker("the mail password"))
	o.edit(t, "\nnode:\n", "\nnode:\n  channels: {allow_networks: [127.0.0.1/32]}\n") // the receiver's
	// Ada's calls are not to wait for a person, or for her budget.
	o.edit(t, "member_budget: 5USD/7d, supervision: enforce", "member_budget: 500USD/7d, supervision: record")
}

// during runs do while a quoter has a failure, and requires that it caused that failure.
func (q *quoter) during(t *testing.T, f *failure, do func()) {
	t.Helper()
	q.failure.Store(f)
	defer q.failure.Store(nil)
	before := q.quoted.Load()
	expect.Until(t, "a request that fails with "+f.name, func() bool {
		do()
		return q.quoted.Load() > before
	})
}

func (s *secretsStory) models() modelClient { return s.modelsAt(s.hosts[0], s.people["ada"].token) }

func (s *secretsStory) guardrailFails(t *testing.T) {
	for _, f := range failures(promptMarker) {
		s.guardrail.during(t, f, func() {
			s.answers["the answer after the guardrail's "+f.name] += s.models().postOnce(t, "/messages", request(provider.Claude, promptMarker, nil)).body
		})
	}
}

func (s *secretsStory) providerFails(t *testing.T) {
	for _, f := range failures(promptMarker) {
		for _, stream := range []bool{false, true} {
			s.model.during(t, f, func() {
				call := request(provider.Claude, "IBAN "+promptMarker, []object{{"stream": stream}})
				s.answers["the answer after the provider's "+f.name] += s.models().postOnce(t, "/messages", call).body
			})
			s.models().claude(t, "Hello.", object{"stream": stream}).wantAnswer(t) // or the gateway would pause the model
		}
	}
	// The caller still learns the reason.
	wantText(t, s.answers["the answer after the provider's status 400"], "IBAN "+promptMarker[:markerHalf], "[redacted]")

	refusal := *failures("")[2]
	s.model.during(t, &refusal, func() {
		s.answers["the answer during an outage"] += s.models().postOnce(t, "/messages", request(provider.Claude, promptMarker, nil)).body
		s.admin.awaitMail(t, `calls to deployment "anthropic" fail`)
		s.outputs["setup during an outage"] = s.operator.try(t, "setup", "creto.yaml").String()
		s.outputs["doctor during an outage"] = s.operator.clusterAdmin.try(t, "doctor").String() + s.operator.authority.try(t, "doctor", "--tenant-only").String()
	})
}

func (s *secretsStory) toolsFail(t *testing.T) {
	hello := object{"protocolVersion": "2025-11-25", "capabilities": object{}, "clientInfo": object{"name": "test", "version": "1"}}
	for _, server := range []string{"header", "path", "query"} {
		for _, f := range failures("clientInfo") {
			s.tools.during(t, f, func() {
				text, _ := s.postMCP(t, server, "", "initialize", hello)
				s.answers["the answer of the server "+server+" to initialize after "+f.name] += text
			})
		}
	}
	for _, f := range failures(promptMarker) {
		s.tools.during(t, f, func() {
			_, session := s.postMCP(t, "path", "", "initialize", hello)
			text, _ := s.postMCP(t, "path", session, "tools/call", object{"name": "whoami", "arguments": object{"patient": promptMarker}})
			s.answers["the result of a tool after "+f.name] += text
		})
	}
	wantText(t, s.answers["the result of a tool after status 200"], promptMarker[:markerHalf], "[redacted]")
}

// postMCP sends one of Ada's requests, and returns the response's body and session.
func (s *secretsStory) postMCP(t *testing.T, server, session, method string, params object) (body, _ string) {
	message := marshal(t, object{"jsonrpc": "2.0", "id": method, "method": method, "params": params})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/mcp/"+server, bytes.NewReader(message))
	expect.NoError(t, err)
	req.Header = http.Header{
		"Authorization": {"Bearer " + s.people["ada"].token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
	}
	if session != "" {
		req.Header.Set("Mcp-Session-Id", session)
	}
	resp, err := s.transport.RoundTrip(req)
	expect.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	expect.NoError(t, err)
	return string(text), resp.Header.Get("Mcp-Session-Id")
}

func (s *secretsStory) channelsFail(t *testing.T) {
	admin := s.operator.authority
	admin.write(t, "teams.url", s.receiver.url+"/service?sig="+urlMarker("the Teams URL"))
	admin.creto(t, "channel", "add", "teams", "teams", "--url-file", "teams.url")
	test := func(args ...string) {
		r := admin.try(t, append([]string{"channel", "test"}, args...)...)
		s.outputs["the test of the channel "+args[0]] += r.String() + admin.creto(t, "channel", "list")
	}
	all := failures("")
	s.receiver.during(t, all[len(all)-1], func() { test("teams") }) // the channel quotes no other response

	s.mail.QuoteCredentials(true)
	defer s.mail.QuoteCredentials(false)
	test("mail", "--approver", address(s.admin.name))
	wantText(t, s.outputs["the test of the channel mail"], "550")
}

func (s *secretsStory) signInFails(t *testing.T) {
	s.directory.quoter.during(t, &failure{"a wrong secret", "grant_type", refusalOfClient}, func() {
		s.outputs["the login"] += s.people["ben"].tryLogin(t).String()
		s.outputs["setup with a wrong secret"] += s.operator.try(t, "setup", "creto.yaml").String()
	})
}

// collectReports reads what operators and auditors get.
func (s *secretsStory) collectReports(t *testing.T) {
	o := s.operator
	s.outputs["setup's first run"] = s.firstRun
	s.outputs["doctor"] = o.clusterAdmin.try(t, "doctor").String() + o.authority.try(t, "doctor", "--tenant-only").String()
	s.outputs["the unresolved calls"] = o.authority.creto(t, "inference", "calls", "-o", "json")
	s.outputs["the timeline"] = s.admin.browser.Get(t, s.console("/timeline")).Body
	for _, h := range s.hosts {
		h.creto(t, "debug", "bundle", "--dir", "data", "--out", "bundle.tgz")
		s.outputs["the debug bundle of "+h.name] = readArchive(t, h.path("bundle.tgz"))
		wantText(t, s.outputs["the debug bundle of "+h.name], `"level":"INFO"`)
	}
	o.authority.creto(t, "export", "-f", "exported")
	s.outputs["the exported configuration"] = readTree(t, o.path("exported"))

	// These have the arguments of tool calls on purpose.
	o.authority.creto(t, "audit", "controls", "--out", "record")
	s.answers["the control record"] = readTree(t, o.path("record"))
	s.answers["the activity"] = o.authority.creto(t, "activity", "--from", "1d", "-o", "csv", "--details")
}

func readArchive(t *testing.T, path string) (all string) {
	unzipped, err := gzip.NewReader(strings.NewReader(readFile(t, path)))
	expect.NoError(t, err)
	for files := tar.NewReader(unzipped); ; {
		if _, err := files.Next(); err == io.EOF {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(files)
		expect.NoError(t, err)
		all += string(text)
	}
}

func readTree(t *testing.T, dir string) (all string) {
	expect.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all += readFile(t, dir+"/"+name)
		}
		return err
	}))
	return all
}
