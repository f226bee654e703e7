//go:build unix

package setup

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

// TestRotateAndRestore rotates twice without --ssh, so that each round of restarts interrupts it. It
// then restores a backup from before both rotations.
func TestRotateAndRestore(t *testing.T) {
	lane.E2E(t)
	s := newSite(t)
	export := func(dir string) {
		s.do(func(setup *Setup, _ context.Context) error { return setup.Export(s.path(dir)) }, succeeds)
	}
	rotate := func(passphrase string, want ...string) {
		s.do(func(setup *Setup, ctx context.Context) error {
			setup.Rotate, setup.NewPassphrase = true, func(string) (string, error) { return passphrase, nil }
			return setup.Run(ctx)
		}, want...)
		s.write("passphrase", passphrase)
	}
	s.run(succeeds)
	stop := s.start("node1", 0)
	restart := func(host int) {
		stop()
		stop = s.start("node1", host)
	}
	s.run(succeeds)
	export("first")
	var bot struct{ Token string }
	s.must(json.Unmarshal([]byte(s.cli("first/authority", "agent", "create", "bot", "--as", "ada", "--account", "engineering", "-o", "json")), &bot))
	call := func() { s.await("a model call", func() bool { return s.call(s.port, bot.Token) == http.StatusOK }) }
	call()
	s.cli("first/admin", "cluster", "backup", "--out", "b.creto-backup", "--keyring", "b.creto-keyring")
	s.cli("first/admin", "cluster", "token", "--role", "voter")
	hidden := s.cli("first/admin", "admin", "create", "--ca-dir", "cluster/node1/ca", "--out", "hidden", "--plain", "-q")

	s.write("join.token", s.cli("first/admin", "cluster", "token", "--role", "voter", "-q"))
	stray := orPanic(spec.ParseHost(s.host(2)))
	s.cli("first/admin", "cluster", "join", "--join-token-file", "join.token", "--dir", "stray", "--listen-peer", stray.Peer, "--listen-grpc", stray.GRPC)

	const unfinished = "error: the rotation is not finished"
	rotate("secret", "error: the new passphrase is the current one")
	for _, passphrase := range []string{"second", "third"} {
		oldKey := s.read("cluster/node1/keys/gateway.key")
		rotate(passphrase, "Replaced the authority key", "restart `creto server", unfinished)

		// A node whose update is taken back starts with the old gateway key.
		newKey := s.read("cluster/node1/keys/gateway.key")
		for _, key := range []string{oldKey, newKey} {
			s.write("cluster/node1/keys/gateway.key", key)
			restart(0)
			call()
		}

		s.confirm = errors.New("declined")
		s.run(map[string]string{"second": "revoke the node", "third": "move the nodes to the new CA"}[passphrase], "error: declined")
		s.confirm = nil
		s.run("cluster admin: .*creto identity revoke", "tenant-admin ada", "unused join token", "need the new bundle", "restart `creto server", unfinished)
		restart(0)
		s.run("The rotation is finished", "Wrote the backup", succeeds)
		call()
	}
	taken := orPanic(filepath.Glob(s.path("cluster/*.creto-backup")))
	for _, backup := range taken {
		s.do(func(setup *Setup, ctx context.Context) error { return setup.TestRestore(ctx, backup) }, "can be restored", succeeds)
	}
	if len(taken) != 2 {
		t.Errorf("got the backups %v, want one for each rotation", taken)
	}

	export("rotated")
	s.cli("rotated/admin", "identity", "revoke", hidden, "--as", "rotated/admin/admin.key")

	// Names still decrypt, and the calls of each gateway key have their evidence.
	if got := s.cli("rotated/authority", "identity", "list"); !strings.Contains(got, "bot") {
		t.Errorf("want the name bot in:\n%s", got)
	}
	for _, id := range strings.Fields(s.cli("rotated/authority", "inference", "calls", "--all", "-q")) {
		s.cli("rotated/authority", "inference", "proof", id, "--out", id+".creto-call")
		s.cli("rotated/authority", "verify", id+".creto-call", "--trust", "first/admin/trust.txt")
	}

	s.cli("rotated/authority", "identity", "revoke", "ada")
	s.run("ada is listed in admins, but is revoked", "The cluster differs")
	s.edit("[ada]", "[ben]")
	s.run("invite ben", succeeds)
	s.edit("[ben]", "[ben, ada]")
	s.run("invite ada", succeeds)
	s.edit("[ben, ada]", "[ada]")
	s.run("remove the tenant-admin role of ben", succeeds)

	stop()
	s.edit(s.host(0), s.host(1))
	s.must(os.RemoveAll(s.path("cluster")))
	s.do(func(setup *Setup, ctx context.Context) error { return setup.Restore(ctx, s.path("b.creto-backup")) }, succeeds)
	restart(1)
	s.run("Replaced the authority key", "(?s)Replaced the admin key.*Replaced the admin key", unfinished)
	restart(1)
	s.run("The rotation is finished", "tenant-admin ada", succeeds)
	if left := orPanic(filepath.Glob(s.path("cluster/node1/keys/retired-*"))); len(left) > 0 {
		t.Errorf("the node still has %v", left)
	}
	s.run("Nothing to do", succeeds)
}
