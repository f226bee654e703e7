//go:build linux

package company

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// costByRepository: Ada works in three clones of two repositories, and finance sees what each
// repository cost.
func costByRepository(t *testing.T, c *company) {
	ada := c.people["ada"]
	for _, remote := range []string{
		"https://ada:hunter2@git.example.com/acme/api.git", "git@git.example.com:acme/api", "ssh://git@git.example.com/acme/web",
	} {
		for _, args := range [][]string{{"init"}, {"config", "remote.origin.url", remote}} {
			git := exec.CommandContext(t.Context(), lane.Program(t, "git"), args...)
			git.Dir, git.Env = ada.home, ada.env
			expect.NoError(t, git.Run())
		}
		ada.runClaude(t).claude(t, "Fix the test.").wantAnswer(t)
	}
	expect.NoError(t, os.RemoveAll(ada.path(".git")))

	finance := c.hireInto(t, "fern", "fin")
	finance.login(t)
	expect.Eventually(t, "the cost of both repositories", func() error {
		cost := finance.creto(t, "usage", "cost", "--group-by", "repository")
		labels := regexp.MustCompile(`[^\s=]*git\.example\S*`).FindAllString(cost, -1)
		slices.Sort(labels)
		if strings.Join(slices.Compact(labels), " ") != "git.example.com/acme/api git.example.com/acme/web" {
			return fmt.Errorf("got:\n%s", cost)
		}
		return nil
	})
}
