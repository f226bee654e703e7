package githook

import (
	"os"
	"strings"
	"testing"
)

// installWrapper puts git.sh first on the clone's PATH, twice, as a nested session does.
func (c *clone) installWrapper(t *testing.T) {
	dir, err := InstallWrapper(c.state)
	if err != nil {
		t.Fatal(err)
	}
	c.env = append(c.env, "PATH="+dir+":"+dir+":"+os.Getenv("PATH"))
}

func TestInstallersFindTheRepositorysHooks(t *testing.T) {
	c := newClone(t)
	c.install(t)
	c.installWrapper(t)
	got := c.shell(t, `git config core.hooksPath || echo unset; git -C . -c a.b=config rev-parse --git-path hooks; git config user.setting
		mkdir own && printf '#!/bin/sh\ngit config core.hooksPath\n' >own/pre-commit && chmod +x own/pre-commit
		git config core.hooksPath own && git commit -q --allow-empty -m Own`)
	if want := "unset\n.git/hooks\nkept\nown"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWrapperKeepsPushesChecked(t *testing.T) {
	c := newClone(t)
	c.install(t)
	c.installWrapper(t)
	got := c.shell(t, `git -C . -c commit.verbose=1 push -qf && git -c alias.ship='!git push -q origin HEAD:config' ship
		mkdir -p .git/hooks && printf '#!/bin/sh\ngit push -q\n' >.git/hooks/post-commit && chmod +x .git/hooks/post-commit
		git commit -q --allow-empty -m Pushed && cat checked`)
	if strings.Count(got, "hook git") != 3 {
		t.Errorf("got %q, want three checks", got)
	}
}

func TestCommitWithoutHooksStartsNone(t *testing.T) {
	c := newClone(t)
	s := c.install(t)
	c.installWrapper(t)
	c.shell(t, "git commit -q --allow-empty -m Plain")
	if _, err := os.Stat(s.path("directories")); err == nil {
		t.Error("forward.sh ran")
	}
}
