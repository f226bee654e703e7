//go:build linux

package clients

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestRepositoryLabels checks that every call of each coding agent has its repository's label.
func TestRepositoryLabels(t *testing.T) {
	lane.Long(t)
	hookClients(t)
	if !isolated(t) {
		return
	}
	for _, a := range append(slices.Clone(codingAgents), copilot(t, "chat")) {
		t.Run(a.name, func(t *testing.T) {
			s := startSession(t, scenario{steps: 1}, a.tool)
			script := "git init -q && git remote add origin git@git.example.com:acme/api.git"
			output(t, s.command(t, t.TempDir(), []string{lane.Program(t, "sh"), "-c", script}, nil))
			g, run := s.startGateway(t, "--label-repositories")
			out, err := a.start(t, s, run...)()
			s.checkFinished(t, out, err)
			for _, r := range s.checkBill(t, g) {
				if got := r.Dims["repository"]; got != "git.example.com/acme/api" {
					t.Errorf("call %s has the label %q", r.id, got)
				}
			}
		})
	}
}
