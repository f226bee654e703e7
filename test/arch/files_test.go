package arch

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// readsOwnFiles lists the source files that read only what Creto, its tools or the operating system wrote.
var readsOwnFiles = strings.Fields(`
	cmd/creto/internal/bootstrap/kubernetes.go cmd/creto/internal/cli/demo/audit.go
	cmd/creto/internal/cli/demo/demo.go cmd/creto/internal/cli/demo/messages.go
	cmd/creto/internal/cli/demo/sandbox.go cmd/creto/internal/cli/server/devsandbox.go
	cmd/creto/internal/cli/server/devwelcome.go cmd/creto/internal/devcluster/crashed.go
	cmd/creto/internal/devcluster/registry.go cmd/creto/internal/session/store.go
	cmd/creto/internal/setup/create.go cmd/creto/node/bundle/bundle.go cmd/creto/node/bundle/redact.go
	cmd/creto/node/datadir/layout.go cmd/creto/node/dev.go cmd/creto/node/logkey.go
	cmd/creto/node/peers.go cmd/creto/node/prove.go cmd/creto/node/server.go cmd/creto/node/transfer.go
	consensus/verify.go internal/agents/store.go internal/inference/accounting/spool.go
	internal/lib/cgroups/cgroups.go internal/oversight/hook/running.go
	internal/oversight/toolcheck/keys.go internal/sandboxd/driver/cgroup.go
	internal/sandboxd/driver/containerd/containerd.go internal/sandboxd/image/host.go
	internal/sandboxd/image/store.go internal/sandboxd/image/workdir.go internal/sandboxd/memory.go
	ledger/audit/audit.go ledger/audit/cpu_linux.go ledger/monitor/monitor.go ledger/witness/read.go
	meter/cost/rollupstore.go meter/kafka/sink.go nhi/spiffe/ca.go sdk/go/receipts.go
	sandbox/backend/cgroup_linux.go sandbox/hello/main.go sandbox/node/spool.go sandbox/oci/run_linux.go
	cmd/verifypage/main.go`)

var unlimitedRead = regexp.MustCompile(`os\.ReadFile\(|tls\.LoadX509KeyPair\(`)

// buildsOrTests reports whether a directory has only tools, tests or their output, and no code
// that users run.
func buildsOrTests(dir string) bool {
	base := path.Base(dir)
	isHidden := dir != "." && strings.HasPrefix(base, ".")
	isForTests := strings.HasSuffix(base, "test") || base == "testdata" || base == "node_modules"
	return isHidden || isForTests || slices.Contains([]string{"bin", "demo-out", "dist", "tools", "cmd/releaseimage"}, dir)
}

func TestInputFilesHaveALimit(t *testing.T) {
	tree, checked := os.DirFS(root), 0
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && buildsOrTests(name):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || slices.Contains(readsOwnFiles, name):
			return nil
		}
		checked++
		text, err := fs.ReadFile(tree, name)
		if unlimitedRead.Match(text) {
			t.Errorf("%s reads a file without a limit; use textfile, boundedfile, secretfile or pemfile", name)
		}
		return err
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}
