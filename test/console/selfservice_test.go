//go:build unix

package console

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/mailpit"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// TestSelfService runs on a cluster from `creto setup`. After that, the engineer uses the CLI, and
// the admin only sends a change request with it.
func TestSelfService(t *testing.T) {
	lane.System(t)
	lane.Program(t, "curl")
	mail := mailpit.Start(t)
	models, err := provider.Start(provider.Options{})
	check(t, err)
	t.Cleanup(models.Close)
	idp, err := mockoidc.Run()
	check(t, err)
	t.Cleanup(func() { idp.Shutdown() })
	for _, name := range []string{"admin", "manager", "engineer", "engineer", "admin"} { // in the order of their sign-ins
		idp.QueueUser(&mockoidc.MockUser{Subject: name, PreferredUsername: name, Email: name + "@example.com", EmailVerified: true, Groups: []string{"research"}})
	}

	dir, port := t.TempDir(), ports.Block(t)
	d := &devCluster{vars: map[string]string{"CRETO_PASSPHRASE_FILE": filepath.Join(dir, "passphrase")}}
	d.bin, err = cluster.Binary(dir)
	check(t, err)
	origin, file := fmt.Sprint("http://localhost:", port), filepath.Join(dir, "creto.yaml")
	for name, text := range map[string]string{
		"passphrase": "a long passphrase", "oidc.secret": idp.ClientSecret,
		"prices.json": `{"small": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 8000, "input_cost_per_token": 1e-6, "output_cost_per_token": 0.025}}`,
		"creto.yaml": fmt.Sprintf(`url: %s
hosts: ["127.0.0.1:%d"]
sign_in: {issuer: %q, client_id: %q, client_secret_file: oidc.secret}
admins: [admin]
prices: prices.json
providers: [{name: fake, url: %q}]
mail: {smtp: %q, from: creto@example.com}
node:
  console: {oidc: [{scopes: [profile, email, groups]}]}
  listen: {admin: "off"}
  time: {max_error: 100ms}
  raft: {heartbeat: 500ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
`, origin, port+5, idp.Issuer(), idp.ClientID, models.URL, mail.SMTP),
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	var printed []byte
	setup := func(ctx context.Context) (err error) {
		cmd := exec.CommandContext(ctx, d.bin, "setup", file, "--yes")
		cmd.Env = d.environ()
		if printed, err = cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, printed)
		}
		return nil
	}
	check(t, setup(t.Context()))
	var log strings.Builder
	server := exec.CommandContext(t.Context(), d.bin, "server", "--dir", filepath.Join(dir, "cluster", "node1"))
	server.Stderr = &log
	check(t, server.Start())
	t.Cleanup(func() {
		if _ = server.Wait(); t.Failed() { // the test's context has killed it
			t.Log(&log)
		}
	})
	check(t, cluster.Eventually(t.Context(), 2*time.Minute, "setup", setup))

	d.vars = map[string]string{"XDG_CONFIG_HOME": dir, "XDG_STATE_HOME": dir, "CRETO_CREDENTIAL_STORE": "file"}
	d.runScript(t, "selfservice.mjs", "ORIGIN="+origin, "MAIL_API="+mail.API, "INVITATION="+string(regexp.MustCompile(`http\S+#\S+`).Find(printed)),
		"BROWSER=curl -sL -b none -o /dev/null %s")
}
