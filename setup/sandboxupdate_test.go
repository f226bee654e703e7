//go:build unix

package setup

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/tenant"
)

func TestSandboxHostKeepsItsIdentityWithoutTheRecoveryFile(t *testing.T) {
	// The host's directory is "box", and its node fails while the file "fails" exists.
	s := newOfflineSite(t, `for command; do :; done
cd "$SITE" && sudo() { shift; "$@"; } && eval "$(printf %s "$command" | sed 's|/var/lib/creto-sandbox|box|g')"`)
	t.Setenv("SITE", s.dir)
	t.Setenv("PATH", s.path("bin")+":"+os.Getenv("PATH"))
	s.must(errors.Join(os.Mkdir(s.path("bin"), 0o700), os.MkdirAll(s.path("box/sandbox.d"), 0o700)))
	s.must(os.WriteFile(s.path("bin/sleep"), []byte("#!/bin/sh\n"), 0o700))
	s.must(os.WriteFile(s.path("bin/systemctl"), []byte("#!/bin/sh\n[ $1 != is-active ] || [ ! -e $SITE/fails ]\n"), 0o700))
	for _, name := range []string{"box/node.key", "box/sandbox.yaml", "box/sandbox.d/old-secret", "fails", "git.token"} {
		s.write(name, name)
	}
	s.edit("node:", "sandboxes: {hosts: [box], secrets: {git: {file: git.token, hosts: [git.example.org]}}}\nnode:")

	id, summary := nhi.ID{1}, &recovery.Summary{Tenant: nhi.ID{2}}
	var stored []tenant.SandboxNode
	update := func(ssh bool, want string) {
		t.Helper()
		s.do(func(setup *Setup, ctx context.Context) error {
			setup.SSH, setup.Quote = ssh, shellword.Quote
			setup.recovery.Data = recovery.FromSummary(summary, nil, nil)
			return setup.withHosts(ctx, func(ctx context.Context) error {
				h := &sandboxHosts{
					cluster: setup.cluster, nodes: []tenant.SandboxNode{{Host: "box", ID: id, Revision: "old"}}, running: map[nhi.ID]bool{id: true},
					files: orPanic(hosts.SandboxSettings(setup.File, summary.Tenant)), revision: "new",
				}
				err := h.planUpdates()
				if err == nil {
					_, err = h.apply(ctx)
				}
				stored = orPanic(tenant.LoadState(setup.File, summary.Tenant)).Sandboxes
				return err
			})
		}, want)
	}
	update(false, "error: without --ssh, updating the sandbox host box needs the recovery file")
	if update(true, "error: .*its node did not start"); stored != nil {
		t.Errorf("got %v after a failure, want nothing recorded", stored)
	}
	s.must(os.Remove(s.path("fails")))
	if update(true, succeeds); len(stored) != 1 || stored[0] != (tenant.SandboxNode{Host: "box", ID: id, Revision: "new"}) {
		t.Errorf("got %v, want the same identity with the new revision", stored)
	}
	if s.read("box/node.key") != "box/node.key" || s.read("box/sandbox.yaml") == "box/sandbox.yaml" || hosts.Exists(s.path("box/sandbox.d/old-secret")) {
		t.Error("the host lacks its key or the new settings, or has kept an old secret")
	}
}
