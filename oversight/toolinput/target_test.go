package toolinput

import (
	"path"
	"testing"
)

func TestTargetOf(t *testing.T) {
	for command, want := range map[string]string{ // "" means unknown
		"git push -f":                                           ".",
		"cd ../other && git push -f":                            "../other",
		"ls && cd a && cd b; rtk git -C c push":                 "a/b/c",
		"git -c a=b -C /srv/app push":                           "/srv/app",
		"cd && rm -rf x":                                        "~",
		"(cd a; make); git push -f":                             ".",
		"git commit -m 'cd to the root'":                        ".",
		"terraform -chdir=../pay destroy":                       "",
		"make -C ../pay destroy":                                "",
		"git checkout x && git push -f":                         "",
		"gh repo delete acme/prod":                              "",
		"ssh prod git push -f":                                  "",
		"git submodule foreach git push -f":                     "",
		"git push a; git push b":                                "",
		"git config remote.pushDefault upstream && git push -f": "",
		"grep -C 3 x && git push":                               ".",
		"git push -f; cd a; git push -f":                        "",
		"cd $REPO && git push -f":                               "",
		"sh -c 'cd a && git push -f'":                           "",
		"GIT_DIR=../a/.git git push -f":                         "",
		"git --git-dir=../a/.git push -f":                       "",
		"env -C ../a git push -f":                               "",
		"cd a && git push 'unclosed":                            "",
	} {
		target, known := TargetOf(command)
		dir := target.Dir
		if known != (want != "") || known && path.Clean(dir) != want {
			t.Errorf("%s: got %q, %t, want %q", command, dir, known, want)
		}
	}
}
