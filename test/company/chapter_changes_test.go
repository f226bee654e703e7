//go:build linux

package company

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// routineChanges: a provider issues a new key, and the company gets a second MCP server. One command
// gives both to every host, and no node restarts.
func routineChanges(t *testing.T, c *company) {
	o, ada := c.operator, c.people["ada"]
	ada.login(t)
	finish := c.startStream(t, c.hosts[0], ada, "reload")
	c.providers["anthropic"].SetKey(secretMarker("the provider's second key"))
	o.write(t, "anthropic.key", secretMarker("the provider's second key"))
	o.edit(t, "mcp_servers:\n", "mcp_servers:\n  - {name: handbook, url: \""+c.wiki.URL+"\", key_file: wiki.key}\n")
	printed, restarts := c.setupOverSSH(t, func() {})
	if restarts != 0 || strings.Count(printed, "Reloaded") != len(c.hosts) {
		t.Fatalf("got %d restarts, want a reload of each host:\n%s", restarts, printed)
	}
	finish()
	wantText(t, ada.runClaude(t).flag("--mcp-config"), "creto-handbook")
}

// platformLeadLeaves: the lead leaves with the recovery file, and with a token from its keys. The
// operator rotates the file while Ada streams from every host and continues a stored conversation.
func platformLeadLeaves(t *testing.T, c *company) {
	o, ada := c.operator, c.people["ada"]
	o.authority.creto(t, "token", "create", "--role", "auditor", "--out", "kept.token")
	lead := c.newShell("former-lead", "CRETO_PASSPHRASE_FILE=passphrase")
	expect.NoError(t, os.CopyFS(lead.home, os.DirFS(o.home)))

	balanced := modelClient{transport: c.transport, url: c.url + "/inference/v1", key: ada.token}
	turn := object{"model": provider.GPT, "input": "Hello.", "max_output_tokens": 100}
	turn["previous_response_id"] = find(t, balanced.post(t, "/responses", turn).wantAnswer(t).body, `"(resp_\w+)"`)
	streams := map[*host]func(){}
	for _, h := range c.hosts {
		streams[h] = c.startStream(t, h, ada, h.name)
	}
	o.write(t, "new-passphrase", "only the operator knows this")
	printed, restarts := c.setupOverSSH(t, func() {
		for h, finish := range streams {
			if conn, err := net.Dial("tcp", h.api); err == nil {
				expect.NoError(t, conn.Close())
				continue
			}
			// The host drains, and waits for its stream.
			balanced.post(t, "/responses", turn).wantAnswer(t)
			finish()
			delete(streams, h)
		}
	}, "--rotate", "--new-passphrase-file", "new-passphrase")
	if len(streams) > 0 || restarts != 2*len(c.hosts) {
		t.Fatalf("got %d restarts, and %d hosts that did not drain:\n%s", restarts, len(streams), printed)
	}
	wantText(t, printed, "tenant-admin "+address(c.admin.name), "need the new bundle", "The rotation is finished", "Wrote the backup")
	balanced.post(t, "/responses", turn).wantAnswer(t)

	expect.NoError(t, os.Rename(o.path("new-passphrase"), o.path("passphrase")))
	o.cheapenRecoveryFile(t)
	o.exportKeys(t)
	o.authority.creto(t, "token", "revoke", find(t, printed, `read token from \S+ creto token revoke (\w+)`))

	// Even with a current certificate, the old keys sign nothing.
	for _, attempt := range []struct{ config, command, refusal string }{
		{"", "setup creto.yaml", "another CA"},
		{"", "setup creto.yaml --test-restore", "use a copy from after the last rotation"},
		{o.path("keys/authority/config.yaml"), "kill-switch set --all --as keys/authority/authority.key", "replaced by a rotation"},
		{o.path("keys/admin/config.yaml"), "cluster token --role voter --as keys/admin/admin.key", "replaced by a rotation"},
	} {
		r := lead.with("CRETO_CONFIG="+attempt.config).try(t, strings.Fields(attempt.command)...)
		if r.code == 0 || !strings.Contains(r.stderr, attempt.refusal) {
			t.Errorf("want %q:\n%s", attempt.refusal, r)
		}
	}
}

// startStream starts a call that the provider pauses. finish lets it continue, and expects all of it.
func (c *company) startStream(t *testing.T, h *host, p *person, pause string) (finish func()) {
	t.Helper()
	body := marshal(t, request(provider.Claude, "Write the report. [[fake output=50 pause="+pause+"]]", []object{streamed}))
	var resp *http.Response
	expect.Until(t, "an available gateway", func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.modelsAt(h, p.token).url+"/messages", bytes.NewReader(body))
		expect.NoError(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + p.token}, "Content-Type": {"application/json"}}
		resp, err = c.transport.RoundTrip(req)
		expect.NoError(t, err)
		return resp.StatusCode != http.StatusServiceUnavailable // the chapter's end closes such a response
	})
	return func() {
		t.Helper()
		defer resp.Body.Close()
		c.providers["anthropic"].Release(pause)
		text, err := io.ReadAll(resp.Body)
		expect.NoError(t, err)
		wantText(t, string(text), "message_stop")
	}
}
