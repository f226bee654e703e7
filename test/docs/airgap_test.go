//go:build linux

package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestAirGap runs the playbook in a network namespace that has only a loopback interface.
func TestAirGap(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/operations/air-gap.md")
	lane.Root(t)
	for _, program := range []string{"unshare", "ip", "jq"} {
		lane.Program(t, program)
	}
	dir := t.TempDir()
	newBinary, playbook := filepath.Join(dir, "creto"), filepath.Join(dir, "playbook.sh")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w -X main.version=v99.0.0", "-o", newBinary, "./cmd/creto")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	script := "ip link set lo up\n" + FencedScript(read(t, "docs/operations/air-gap.md"), "sh") + `
# What the playbook leaves behind.
test "$(host3/creto version -q)" = v99.0.0
cmp host3/creto.previous "$(command -v creto)"
test "$(creto update list -o json | jq -c 'map([.version, .result, (.admins | length)])')" = '[["99.0.0","accepted",2],["99.0.0","first_vote",1]]'

# The next release has a key of the new suite. The enrolled admin accepts it with its own certificate.
PINNED=$(creto update list -o json | jq -r '.[0].release_key_id')
creto update keygen --out next.key --plain --suite mldsa87-ed448
creto update create trust.txt next.key --version 100.0.0 --signing-key next.key --out next.creto-update && exit 1
creto update create trust.txt missing --version 100.0.0 --signing-key next.key --out next.creto-update && exit 1
creto update create trust.txt new-trust.txt --version 100.0.0 --signing-key next.key --out next.creto-update
accept() { creto update accept next.creto-update --release-key next.key.pub "$@"; }
accept --as $BOB && exit 1 || test $? -eq 2
accept --as $BOB --replace-key $PINNED
accept --as carol/admin.key --cert carol/cert.pem --key carol/key.pem --replace-key $PINNED
creto update install next.creto-update --dir packages --file trust.txt
test "$(ls -A packages)" = trust.txt
cmp packages/trust.txt trust.txt
creto identity revoke $CAROL_ID --as $BOB
`
	if err := os.WriteFile(playbook, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	path := binaryDir(t) + string(os.PathListSeparator) + os.Getenv("PATH")
	out, err := runScript(t, fmt.Sprintf("NEW_BINARY=%q unshare --net bash -veuo pipefail %q", newBinary, playbook), path)
	t.Log(out)
	if err != nil {
		t.Fatal(err)
	}
}
