package cmdenv

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/readyfile"
)

func TestDiscoveryNeverMixesSettings(t *testing.T) {
	const tenant = "aaaaaaaaaaaaaaaaaaaaaaaaae"
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{"empty.yaml": "{}", "addr.yaml": "addr: h:1", "off.yaml": "discovery: off", "ada.key": ""} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	entry, err := devcluster.Registry{Dir: filepath.Join(dir, "creto", "dev")}.NewEntry()
	if err != nil {
		t.Fatal(err)
	}
	claim, err := entry.Claim()
	if err != nil {
		t.Fatal(err)
	}
	defer claim.Release(nil)
	ready := readyfile.File{GRPC: []string{"127.0.0.1:1"}, Tenant: tenant, AdminCert: "dev.pem", Trust: "dev-trust.txt"}
	if err := claim.Publish(&devcluster.Record{File: ready}); err != nil {
		t.Fatal(err)
	}
	// resolve takes one flag or one variable.
	resolve := func(setting string) *Settings {
		vars := map[string]string{"XDG_STATE_HOME": dir, "CRETO_CONFIG": "empty.yaml"}
		s, root, c := new(Settings), new(cobra.Command), new(cobra.Command)
		s.Flags(root)
		root.AddCommand(c)
		c.Flags().String("authority", "", "")
		var args []string
		if name, value, _ := strings.Cut(setting, "="); strings.HasPrefix(name, "--") {
			args = []string{setting}
		} else {
			vars[name] = value
		}
		if err := c.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		if err := s.Resolve(c, func(name string) string { return vars[name] }); err != nil {
			t.Fatalf("%s: %v", setting, err)
		}
		return s
	}
	for _, setting := range []string{"", "--agent=bot", "--as=dev-approver", "--account=bot", "--output=json", "CRETO_HEADS=off", "OPENAI_API_KEY=sk-1"} {
		if s := resolve(setting); s.Cert != "dev.pem" || s.Trust != "dev-trust.txt" || s.Tenant.String() != tenant {
			t.Errorf("%q: got %v, want the development cluster's settings", setting, s.Values)
		}
	}
	if s := resolve("--trust=own.txt"); s.Cert != "dev.pem" || s.Trust != "own.txt" {
		t.Errorf("--trust: got %v, want the development cluster with that trust file", s.Values)
	}
	blocking := []string{
		"--addr=h:1", "--tenant=" + tenant, "--ca=x", "--cert=x", "--token-file=x", "--as=ada.key", "--authority=x", "CRETO_AS=keys/x",
		"CRETO_CONFIG=addr.yaml", "CRETO_CONFIG=off.yaml", "CRETO_DISCOVERY=off", "OPENAI_API_KEY=creto-api-x", "ANTHROPIC_API_KEY=creto-api-x",
		"CRETO_ADDR=h:1", "CRETO_TENANT=" + tenant,
	}
	for name := range strings.FieldsSeq("CA CERT KEY TOKEN TOKEN_FILE AUTHORITY ADMIN OWNER KEY_DIR API_URL INFERENCE_URL CONSOLE_URL") {
		blocking = append(blocking, "CRETO_"+name+"=x")
	}
	for _, setting := range blocking {
		if s := resolve(setting); s.Ready != nil || s.Cert == "dev.pem" || s.Trust != "" || slices.Contains(s.Addrs, ready.GRPC[0]) {
			t.Errorf("%s: got %v, want nothing of the development cluster", setting, s.Values)
		}
	}
}

func TestAgentEnviron(t *testing.T) {
	got := AgentEnviron([]string{
		"CRETO_AUTHORITY=a.key", "CRETO_DISCOVERY=on", "OPENAI_API_KEY=creto-api-x", "H=Bearer creto-read-x",
		"JOIN=creto-join-" + strings.Repeat("0f", 32), "COOKIE=a=creto-session-" + nhi.ID{}.String() + "-" + rand.Text(),
		"REFRESH=creto-refresh-" + strings.Repeat("a_-", 40), "GITHUB_TOKEN=x",
	})
	if diff := cmp.Diff([]string{"GITHUB_TOKEN=x", "CRETO_DISCOVERY=off"}, got); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

// creto run names its certificates in variables, and the agent can start creto mcp.
func TestAgentEnvironKeepsPathsThatResembleTokens(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir, err := TempDir()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"NODE_EXTRA_CA_CERTS=" + filepath.Join(dir, "ca.pem"), "PATH=/src/creto-refresh-tests/bin:/usr/bin", "PWD=/src/creto-join-notes",
	} {
		if got := AgentEnviron([]string{want}); got[0] != want {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
