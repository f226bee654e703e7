//go:build unix

package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKubernetesSecrets(t *testing.T) {
	t.Setenv("CRETO_BIN", "unused")
	t.Setenv("PATH", t.TempDir())
	s := newSite(t)
	manifests := func(want string) {
		t.Helper()
		names, _ := filepath.Glob(s.path("cluster/*/*"))
		if got := strings.ReplaceAll(strings.Join(names, " "), s.path("cluster")+"/", ""); got != want {
			t.Errorf("got the files %q, want %q", got, want)
		}
	}
	const pod, wrong = "a-0.a-peers.b.svc", ", a-2.a-peers.b.svc, a-1.a-peers.b.svc"
	s.edit("http://localhost", "https://creto.example.org")
	s.edit("["+s.host(0), "["+pod+wrong)
	s.run(`line 2.*write a-1\.a-peers\.b\.svc`)
	s.edit(wrong, "")
	s.edit("admins:", "backups: none\nadmins:")
	s.run("kubectl apply", "helm upgrade --install -n b", succeeds)
	manifests("kubernetes/a-0-seed.json kubernetes/a-settings.json")

	// A pod may have used the seed, so no later run writes it again.
	s.must(os.RemoveAll(s.path("cluster/kubernetes")))
	forwarder := filepath.Join(os.Getenv("PATH"), "kubectl")
	s.must(os.WriteFile(forwarder, []byte("#!/bin/sh\necho 'Forwarding from 127.0.0.1:"+strings.Split(s.host(0), ":")[1]+" -> 7401'\n"), 0o700))
	s.run("no node answers")
	manifests("kubernetes/a-settings.json")
}
