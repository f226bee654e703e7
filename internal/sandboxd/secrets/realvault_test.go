package secrets

import (
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

func TestRealVault(t *testing.T) {
	lane.Long(t)
	program, err := exec.LookPath("vault")
	if err != nil {
		t.Skip("vault is not installed")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address, dir := listener.Addr().String(), t.TempDir()
	listener.Close()
	server := exec.CommandContext(t.Context(), program, "server", "-dev", "-dev-listen-address="+address, "-dev-no-store-token", "-dev-root-token-id=root")
	server.Env = []string{"HOME=" + dir}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })
	// The server and each new engine take a moment to accept writes.
	call := func(method, path, body string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			req, _ := http.NewRequest(method, "http://"+address+"/v1/"+path, strings.NewReader(body))
			req.Header.Set("X-Vault-Token", "root")
			if resp, err := http.DefaultClient.Do(req); err == nil {
				if resp.Body.Close(); resp.StatusCode < 300 {
					return
				}
			}
		}
		t.Fatalf("%s %s did not succeed", method, path)
	}
	secret := func(key string) *Secret {
		return openSecret(t, dir, "vault: {address: 'http://%s', token_file: token}\nitems: {key: {delivery: memory, vault: {field: f, %s}}}", address, key)
	}
	write(t, dir, "token", "root\n")
	call("POST", "secret/data/ci/key", `{"data":{"f":"first"}}`)
	call("POST", "secret/data/ci/key", `{"data":{"f":"second"}}`)
	wantValue(t, secret("path: ci/key"), "second")
	wantError(t, secret("path: ci/key, kv: 1"), "check mount, path and kv")
	call("DELETE", "secret/data/ci/key", "")
	wantError(t, secret("path: ci/key"), "not found or deleted")

	call("POST", "sys/mounts/old", `{"type":"kv","options":{"version":"1"}}`)
	call("POST", "old/key", `{"f":"third"}`)
	wantValue(t, secret("mount: old, kv: 1, path: key"), "third")
	write(t, dir, "token", "wrong")
	wantError(t, secret("mount: old, kv: 1, path: key"), "permission denied")
}
