package demo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/batch/backend/backendtest"
	"github.com/creto-systems/creto/sandbox/batch/bubblewrap"
	"github.com/creto-systems/creto/sandbox/batch/oci"
	"github.com/creto-systems/creto/test/lane"
)

// TestRootfs runs a static and a dynamically linked Go program in each sandbox backend.
func TestRootfs(t *testing.T) {
	lane.System(t)
	for _, tt := range []struct{ name, cgo, imports string }{
		{"static", "0", ""},
		{"dynamic", "1", `import _ "runtime/cgo"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dynamic := tt.cgo == "1"
			if dynamic {
				lane.Program(t, "cc")
			}
			dir := t.TempDir()
			source, program := filepath.Join(dir, "main.go"), filepath.Join(dir, "my program")
			if err := os.WriteFile(source, []byte("package main\n"+tt.imports+"\nfunc main() { print(6 * 7) }\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			build := exec.CommandContext(t.Context(), "go", "build", "-o", program, source)
			build.Env = append(os.Environ(), "CGO_ENABLED="+tt.cgo)
			if out, err := build.CombinedOutput(); err != nil {
				t.Fatalf("go build: %v\n%s", err, out)
			}
			if loader, err := dynamicLoader(program); err != nil || (loader != "") != dynamic {
				t.Fatalf("got loader %q, %v for a %s program", loader, err, tt.name)
			}
			rootfs := filepath.Join(dir, "rootfs")
			command, err := makeRootfs(t.Context(), rootfs, program)
			if err != nil {
				t.Fatal(err)
			}
			// The sandbox's user cannot enter t.TempDir.
			name := fmt.Sprintf("creto-demo-%s-%d", tt.name, os.Getpid())
			staged := filepath.Join(os.TempDir(), name)
			if _, err := backend.Stage(rootfs, staged); err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(staged)
			for _, b := range []backend.Backend{bubblewrap.New(bubblewrap.Config{}), oci.New(oci.Config{})} {
				t.Run(b.Name(), func(t *testing.T) {
					backendtest.Ready(t, b)
					r, err := b.Run(t.Context(), backend.Spec{Name: name, Rootfs: staged, Command: command, Wall: time.Minute, Memory: 1 << 30})
					if err != nil {
						t.Fatal(err)
					}
					if r.ExitCode != 0 || string(r.Output) != "42" {
						t.Errorf("%q: got exit code %d and output %q, want 0 and 42", command, r.ExitCode, r.Output)
					}
				})
			}
		})
	}
}
