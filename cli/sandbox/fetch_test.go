package sandbox

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/sandbox/savedwork"
	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
)

func TestFetchCommandNamesTheRunsAgent(t *testing.T) {
	for agent, want := range map[*agents.Profile]string{nil: "creto sandbox fetch 7", {Name: "bot"}: "creto sandbox fetch 7 --agent bot"} {
		if got := fetchCommand(7, agent); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceEndsOnABranchWithTheWork(t *testing.T) {
	lane.Integration(t)
	lane.Program(t, "git")
	dir := t.TempDir()
	script := `git init -q run; cd run; git commit -qm First --allow-empty; git clone -q . ../mine
echo draft >notes; git add notes; git commit -qm Work; git update-ref refs/saved/uncommitted HEAD
git bundle create -q ../work.bundle refs/saved/uncommitted; cd ../mine; mkdir ../lfs; touch ../lfs/object
`
	var advice strings.Builder
	bundle := savedwork.Bundle{File: savedwork.MainBundle, Refs: []string{"uncommitted"}, Checkout: "uncommitted"}
	describeWork(&advice, dir, savedwork.Manifest{Bundles: []savedwork.Bundle{bundle}, LFSObjects: 1}, 7)
	for line := range strings.Lines(advice.String()) {
		if strings.HasPrefix(line, "  ") {
			script += line
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script+"git branch --show-current; cat notes .git/lfs/object")
	cmd.Dir, cmd.Env = dir, githost.Env()
	if got, err := cmd.Output(); err != nil || string(got) != "run-7\ndraft\n" {
		t.Errorf("got %q and the error %v, want the work on run-7 after\n%s", got, err, &advice)
	}
}
