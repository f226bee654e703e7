package secrets

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

func TestRealVault(t *testing.T) {
	lane.Long(t)
	program := lane.Program(t, "vault")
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

	// The warning comes after 12 seconds, which the token reaches only if it is renewed.
	call("POST", "sys/policies/acl/ci", `{"policy":"path \"old/key\" { capabilities = [\"read\"] }"}`)
	call("POST", "auth/token/create-orphan", `{"id":"ending","policies":["ci"],"ttl":"8s","explicit_max_ttl":"16s"}`)
	write(t, dir, "token", "ending")
	store, err := open(dir, fmt.Sprintf("vault: {address: 'http://%s', token_file: token}", address))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	log := make(firstLine, 1)
	running.Go(func() { store.RenewToken(ctx, slog.New(slog.NewTextHandler(log, nil))) })
	select {
	case line := <-log:
		if !strings.Contains(line, "cannot be renewed further") {
			t.Errorf("got %q, want a warning about the token's end", line)
		}
	case <-ctx.Done():
		t.Fatal("got no warning")
	}
	wantValue(t, secret("mount: old, kv: 1, path: key"), "third")
}

// firstLine is a log that drops lines while its channel is full.
type firstLine chan string

func (c firstLine) Write(p []byte) (int, error) {
	select {
	case c <- string(p):
	default:
	}
	return len(p), nil
}
