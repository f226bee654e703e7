//go:build linux

package docs

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

const (
	keycloakURL     = "http://127.0.0.1:8080"
	keycloakScripts = "test/docs/testdata/keycloak/"
)

// TestKeycloak runs the manual steps and the sign-in guide's sections for people with a real Keycloak,
// and then steps.sh.
func TestKeycloak(t *testing.T) {
	lane.Long(t)
	lane.Reads(t, "docs/guides/sign-in.md", "docs/operations/manual-deployment.md")
	home := keycloakHome(t)
	hosts.Isolate(t, func(t *testing.T) {
		path := binaryDir(t)
		startKeycloak(t, home)
		upstream, err := provider.Start(provider.Options{Key: "provider-key"})
		if err != nil {
			t.Fatal(err)
		}
		defer upstream.Close()
		if err := os.WriteFile(filepath.Join(path, "claude"), []byte(claudeStandIn), 0o700); err != nil {
			t.Fatal(err)
		}
		browser, err := filepath.Abs(filepath.Join(root, keycloakScripts, "browser.sh"))
		if err != nil {
			t.Fatal(err)
		}
		var settings strings.Builder
		for _, variable := range []string{
			"UPSTREAM_URL=" + upstream.URL, "UPSTREAM_KEY=provider-key", "PORT=7400", "KUBE_ISSUER=https://127.0.0.1:6443",
			"KEYCLOAK=" + keycloakURL, "ISSUER=" + keycloakURL + "/realms/acme", "CLIENT_ID=creto", "CLIENT_SECRET=client-secret-of-creto",
			"BROWSER=" + browser, "ENGINEER=ada",
		} {
			fmt.Fprintf(&settings, "export %q\n", variable)
		}

		const registration = "| tee redirect-uri.txt\n"
		guide, _, cut := strings.Cut(manualSignIn(t), "\n## Sign in a service account\n")
		before, after, registers := strings.Cut(FencedScript(guide, "sh"), registration)
		if !cut || !registers {
			t.Fatalf("the guide lacks the section on service accounts, or %q", registration)
		}
		script := settings.String() + signInPrices + before + registration + read(t, keycloakScripts+"realm.sh") + after + read(t, keycloakScripts+"steps.sh")
		if out, err := runScript(t, script, path+":"+os.Getenv("PATH")); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	})
}

// keycloakHome returns Keycloak's directory, after checking that the scripts' programs are installed.
func keycloakHome(t *testing.T) string {
	t.Helper()
	for _, program := range []string{"curl", "java", "jq"} {
		lane.Program(t, program)
	}
	cache, _ := lane.CacheDir()
	home := filepath.Join(cmp.Or(os.Getenv("CRETO_KEYCLOAK"), filepath.Join(cache, "keycloak")), "server")
	if _, err := os.Stat(home); err != nil {
		lane.Missing(t, "Keycloak is not installed; run make keycloak")
	}
	return home
}

// startKeycloak runs Keycloak at keycloakURL, with the user admin and the password admin. The caller
// must have its own network and mount namespaces.
//
// The first start builds the server and creates the database, which takes a minute or more. Both stay
// in home, and later starts work on a copy of that database.
func startKeycloak(t *testing.T, home string) {
	t.Helper()
	data, saved, live := t.TempDir(), filepath.Join(home, "saved-data"), filepath.Join(home, "data")
	first := os.CopyFS(data, os.DirFS(saved)) != nil
	for _, err := range []error{
		os.MkdirAll(live, 0o755),
		syscall.Mount(data, live, "", syscall.MS_BIND, ""),
		syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""), // the build would connect to the machine's D-Bus socket
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "keycloak.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), filepath.Join(home, "bin", "kc.sh"), "start-dev", "--http-host", "127.0.0.1")
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1",
		"KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=admin",
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the log has the reason
		close(exited)
	}()
	var ready bool
	t.Cleanup(func() {
		<-exited
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("Keycloak's log:\n%s", text[max(0, len(text)-4000):])
		}
		if first && ready && cmd.ProcessState.Exited() {
			if err := os.CopyFS(saved, os.DirFS(data)); err != nil {
				t.Errorf("save Keycloak's database: %v; delete %s", err, saved)
			}
		}
	})
	for !ready {
		select {
		case <-exited:
			t.Fatal("Keycloak did not start")
		case <-time.After(500 * time.Millisecond):
		}
		if resp, err := http.Get(keycloakURL + "/realms/master"); err == nil {
			resp.Body.Close()
			ready = resp.StatusCode == http.StatusOK
		}
	}
}
