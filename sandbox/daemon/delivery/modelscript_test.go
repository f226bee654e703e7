package delivery

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A step is one action of the program. Any number is valid, and an action that git refuses does nothing.
type step struct {
	action string
	n      int
}

var actions = []struct {
	name   string
	weight int
	do     func(s *script, n int) (done bool)
}{
	{"edit", 4, func(s *script, _ int) bool { return s.edit(s.dir, ".txt") }},
	{"edit in LFS", 2, func(s *script, _ int) bool { return s.lfs && s.edit(s.dir, ".bin") }},
	{"commit", 8, func(s *script, _ int) bool { return s.commit(s.dir) }},
	{"amend", 1, func(s *script, _ int) bool { return s.onOwnCommit() && s.commit(s.dir, "--amend") }},
	{"reset", 1, (*script).reset},
	{"branch", 2, func(s *script, _ int) bool { return s.try(s.dir, fmt.Sprint("git checkout -qb side", s.next())) }},
	{"detach", 1, func(s *script, _ int) bool { return s.try(s.dir, "git checkout -q --detach") }},
	{"return", 3, func(s *script, _ int) bool { return s.try(s.dir, "git checkout -q "+s.own) }},
	{"look at a colleague's branch", 2, func(s *script, _ int) bool { return s.try(s.dir, "git checkout -q colleague") }},
	{"stash", 2, (*script).stash},
	{"tag", 1, func(s *script, _ int) bool { return s.try(s.dir, fmt.Sprint("git tag -am Tag v", s.next())) }},
	{"worktree", 1, (*script).worktree},
	{"merge main", 3, func(s *script, n int) bool { return s.follow("merge --no-edit", n) }},
	{"rebase on main", 2, func(s *script, n int) bool { return s.follow("rebase", n) }},
	{"push", 1, func(s *script, _ int) bool { return s.try(s.dir, "git push -q origin "+s.own) }},
	{"work in the submodule", 1, func(s *script, n int) bool { return s.workIn("lib", n) }},
	{"work in a new repository", 1, (*script).newRepository},
}

// A script is the program. It notes each version of a file that it leaves.
type script struct {
	*world
	dir, own  string
	count     int
	pending   map[string][]version // by directory
	left      []version
	committed []version
	nested    bool // it has work that a push cannot deliver
}

// A version is a file whose content is its name.
type version string

func (s *script) next() int {
	s.count++
	return s.count
}

func (s *script) edit(dir, suffix string) bool {
	name := fmt.Sprint("work", s.next(), suffix)
	must(0, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
	s.pending[dir] = append(s.pending[dir], version(name))
	return true
}

// store runs a command that ends with the uncommitted files, after making one more.
func (s *script) store(dir, command string) bool {
	s.edit(dir, ".txt")
	if !s.try(dir, "git add 'work*' && "+command) {
		return false
	}
	if strings.HasPrefix(command, "git commit") {
		s.committed = append(s.committed, s.pending[dir]...)
	}
	s.left, s.pending[dir] = append(s.left, s.pending[dir]...), nil
	return true
}

func (s *script) commit(dir string, flags ...string) bool {
	return s.store(dir, "git commit -qm Work "+strings.Join(flags, " "))
}

func (s *script) stash(int) bool { return s.store(s.dir, "git stash -q") }

func (s *script) onOwnCommit() bool { return s.sh(s.dir, "git log -1 --format=%s") == "Work" }

func (s *script) reset(int) bool { return s.onOwnCommit() && s.try(s.dir, "git reset -q --hard HEAD~") }

func (s *script) worktree(n int) bool {
	dir := filepath.Join([]string{s.dir, s.home}[n%2], fmt.Sprint("tree", s.next()))
	return s.try(s.dir, "git worktree add -q --detach "+dir) && (n%4 < 2 || s.commit(dir)) && s.edit(dir, ".txt")
}

// follow has a colleague change main, mostly also its submodule, and takes that in.
func (s *script) follow(command string, n int) bool {
	change := fmt.Sprintf("echo x >main%d && git add .", s.next())
	if n%3 > 0 {
		change = "git -C lib commit -qm Newer --allow-empty && git -C lib push -q origin HEAD:main && " + change
	}
	s.sh(s.colleague, "export GIT_HTTP_USER_AGENT=colleague; GIT_LFS_SKIP_SMUDGE=1 git pull -q --no-recurse-submodules --ff-only origin main && "+change+" && git commit -qm Colleague && git push -q origin main")
	return s.try(s.dir, "git fetch -q && git "+command+" -q origin/main")
}

func (s *script) workIn(name string, n int) bool {
	s.nested = true
	dir := filepath.Join(s.dir, name)
	return (n%2 == 0 || s.commit(dir)) && (n%4 == 1 || s.edit(dir, ".txt"))
}

func (s *script) newRepository(n int) bool {
	name := fmt.Sprint("package", s.next())
	return s.try(s.dir, "git init -q "+name) && s.workIn(name, n)
}

func (s *script) versions() []version {
	all := slices.Clone(s.left)
	for _, list := range s.pending {
		all = append(all, list...)
	}
	slices.Sort(all)
	return all
}
