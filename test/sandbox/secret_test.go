//go:build linux

package sandbox

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// scan returns the regular files at or below roots that contain a marker, except the files from
// which the node reads its secrets.
func scan(t *testing.T, roots []string, markers ...string) (found []string) {
	t.Helper()
	for _, root := range roots {
		must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			var data []byte
			if err == nil && entry.Type().IsRegular() && filepath.Ext(path) != ".secret" {
				data, err = os.ReadFile(path)
			}
			if slices.ContainsFunc(markers, func(m string) bool { return bytes.Contains(data, []byte(m)) }) {
				found = append(found, path)
			}
			if os.IsNotExist(err) { // the servers remove files as they run
				return nil
			}
			return err
		}))
	}
	return found
}

func TestSandbox13SecretsNeverReachTheDisk(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	c.Permit(t, permitUpstream)
	serveUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Authorization") == "Bearer "+proxySecret)
	})
	agent := c.Agent(t)
	argument, variable := "argument-"+rand.Text(), "variable-"+rand.Text()
	markers := []string{proxySecret, memorySecret, argument, variable}
	const useSecrets = `
import os, sys, urllib.request
request = urllib.request.Request("http://api.example.test/", headers={"Authorization": "Bearer " + os.environ["API_TOKEN"]})
key = open(os.environ["SIGNING_KEY_FILE"]).read()
for path in ("copy", "/tmp/copy", "/dev/shm/copy", "/copy"):
    try:
        with open(path, "w") as f:
            f.write(key + sys.argv[1] + os.environ["MARKER"])
            f.flush()
            os.fsync(f.fileno())
    except OSError:
        assert path == "/copy"
print(urllib.request.urlopen(request).read().decode(), key, end="")
`
	for end, stop := range map[kind.End]func(*creto.Sandbox, footprint){
		kind.EndKilled:  func(s *creto.Sandbox, _ footprint) { kill(t, s) },
		kind.EndCrashed: func(_ *creto.Sandbox, f footprint) { f.killKernel(t) },
		kind.EndMemory:  func(s *creto.Sandbox, _ footprint) { exhaustMemory(t, s) },
	} {
		s := agent.Create(t, creto.SandboxOptions{Secrets: []string{"api-token", "signing-key"}, Resources: smallMemory})
		r, err := s.Run(t.Context(), creto.Command{Args: []string{"python3", "-c", useSecrets, argument}, Env: map[string]string{"MARKER": variable}})
		if must(t, err); string(r.Stdout) != "true "+memorySecret {
			t.Fatalf("got output %q and %s, want both secrets in use", r.Stdout, r.Stderr)
		}
		host := footprintOf(t, c, s)
		roots := append(host.bundles(), c.Dir)
		for pid := range host.processes() {
			roots = append(roots, fmt.Sprintf("/proc/%d/cmdline", pid))
		}
		if found := scan(t, roots, markers...); len(found) > 0 {
			t.Fatalf("while the sandbox runs, a secret is in %q", found)
		}

		// Negative control: the scan finds the sandbox's file once it is in one of these directories.
		for _, dir := range []string{host.bundles()[0], filepath.Join(c.Ready.DataDir, "sandbox-node", "local")} {
			var file bytes.Buffer
			must(t, s.Download(t.Context(), "/tmp/copy", &file))
			leak := filepath.Join(dir, "leak")
			must(t, os.WriteFile(leak, file.Bytes(), 0o600))
			if found := scan(t, roots, memorySecret); !slices.Equal(found, []string{leak}) {
				t.Fatalf("got %q from the scan, want %s", found, leak)
			}
			must(t, os.Remove(leak))
		}

		stop(s, host)
		awaitEnd(t, c, s, end)
		if found := scan(t, roots[:2], markers...); len(found) > 0 {
			t.Fatalf("after the end %s, a secret is in %q", end, found)
		}
	}

	// The scan can read the servers' logs: it finds the name of a secret, which samples record.
	found := scan(t, []string{c.Ready.DataDir}, "signing-key")
	if !slices.ContainsFunc(found, func(path string) bool { return strings.Contains(path, "/node1/") }) {
		t.Errorf("got the secret's name in %q, want it in a server's directory", found)
	}
}
