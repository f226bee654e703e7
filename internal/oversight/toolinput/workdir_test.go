package toolinput

import (
	"path"
	"testing"
)

func TestWorkDir(t *testing.T) {
	for command, want := range map[string]string{ // "" means unknown
		"git push -f":                           ".",
		"cd ../other && git push -f":            "../other",
		"ls && cd a && cd b; rtk git -C c push": "a/b/c",
		"git -c a=b -C /srv/app push":           "/srv/app",
		"cd && rm -rf x":                        "~",
		"(cd a; make); git push -f":             ".",
		"git commit -m 'cd to the root'":        ".",
		"git push -f; cd a; git push -f":        "",
		"cd $REPO && git push -f":               "",
		"sh -c 'cd a && git push -f'":           "",
		"GIT_DIR=../a/.git git push -f":         "",
		"git --git-dir=../a/.git push -f":       "",
		"env -C ../a git push -f":               "",
		"cd a && git push 'unclosed":            "",
	} {
		dir, known := WorkDir(command)
		if known != (want != "") || known && path.Clean(dir) != want {
			t.Errorf("%s: got %q, %t, want %q", command, dir, known, want)
		}
	}
}
