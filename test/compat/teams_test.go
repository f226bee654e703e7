package compat

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/creto-systems/creto/test/cluster"
)

// editTeamPolicy has the company allow a command in the policy that the release's setup wrote for the
// team "support". It also gives that team a supervised agent and an approver.
func (s *site) editTeamPolicy() {
	s.t.Helper()
	s.run("authority", "export -f exported")
	edit{old: `"docker build", `, new: `"docker build", "docker run", `}.applyToFile(s.t, s.path("exported/policy/soft.cedar"))
	s.run("authority", "policy publish --dir exported/policy")
	s.run("authority", "agent create coder --as ada --account support --supervised")
	s.run("authority", "approver set eve --group support")
	writeText(s.t, s.path("push.json"), `{"command": "git push --force"}`)
	writeText(s.t, s.path("docker.json"), `{"command": "docker run app"}`)
}

// wantSupervision checks that a chain holds the agent's force-push, and that the company's edit applies.
func (s *site) wantSupervision(chain string) {
	t := s.t
	t.Helper()
	s.run("authority", "policy explain tool.Bash account:coder --agent coder --params @push.json -o json", `"decision": "approval"`, `"chain": "`+chain+`"`, s.vars["EVE"])
	s.run("authority", "policy explain tool.Bash account:coder --agent coder --params @docker.json -o json", `"decision": "allow"`)
	if got := s.askEnforcer(`{"operation": "tool.Bash"}`); !strings.Contains(got, `"needs_approval"`) || !strings.Contains(got, chain) {
		t.Errorf("creto enforce: got %s, want it to need approval by %s", got, chain)
	}
}

// askEnforcer runs the sidecar for the agent, and returns its answer about an action.
func (s *site) askEnforcer(action string) (answer string) {
	t := s.t
	t.Helper()
	dir, err := os.MkdirTemp("", "enforcer") // t.TempDir is too long for a socket
	check(t, err)
	defer os.RemoveAll(dir)
	sidecar := s.command("authority", "enforce --agent coder --log-level warn --dir "+dir)
	sidecar.Stderr = t.Output()
	check(t, sidecar.Start())
	defer func() { check(t, errors.Join(sidecar.Process.Signal(os.Interrupt), sidecar.Wait())) }()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", dir+"/enforcer.sock")
	}}}
	check(t, cluster.Eventually(t.Context(), 2*time.Minute, "the enforcer", func(context.Context) error {
		resp, err := client.Post("http://creto/v1/allow", "application/json", strings.NewReader(action))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		answer = string(body)
		return err
	}))
	return answer
}
