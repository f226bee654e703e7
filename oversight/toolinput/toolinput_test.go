package toolinput

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/origin"
)

func input(tool, name, value string) *facts {
	return describe(tool, level.Supported, origin.Origin{}, func(n string) (string, bool) { return value, n == name })
}

func bash(command string) *facts { return input("Bash", "command", command) }

func (s set) String() string { return strings.Join(slices.Sorted(maps.Keys(s)), ", ") }

func (f *facts) understood() bool { return !f.opaque && !f.unreadable }

// understoodCommands has the commands of each script.
var understoodCommands = map[string]string{
	`ls -la *.go | wc -l`: "ls, wc",
	`cd src && (go test ./... 2>&1 | tail -5); echo "exit $?"`:            "cd, echo, go test, tail",
	`g\it "pu"'sh' # publish`:                                             "git push",
	`/usr/bin/git -C app --no-pager log HEAD@{1}`:                         "git log",
	`./git status; /tmp/ls`:                                               "./git status, /tmp/ls",
	`PATH=. ls; export CI=1`:                                              "CI=, PATH=, export, ls",
	`sudo env A=1 timeout 5s nohup rm x`:                                  "A=, env, nohup, rm, sudo, timeout",
	`make -j 4 build deploy V=1`:                                          "V=, make build, make deploy",
	`npm run lint -- --fix; npm --version; gh pr view 1`:                  "gh pr view, npm, npm run lint",
	`uv run python3 -m pytest -x`:                                         "python3 -m pytest, uv run",
	`if [ -f a ]; then cat a; else command -v rm; fi`:                     "[, cat, command",
	`sed -n '1,20p;/end/q' a; sed -E 's/a\/(b)/\1/g' a`:                   "sed",
	`grep -E "a$|b$" '$(x)' \$y`:                                          "grep",
	"go test \\\n  ./...":                                                 "go test",
	"cat <<'EOF'\n$(rm x)\nEOF":                                           "cat",
	"git commit -m \"$(cat <<'EOF'\nDon't \"quote\" `x` (ever)\nEOF\n)\"": "git commit",
}

func TestUnderstoodCommands(t *testing.T) {
	for command, want := range understoodCommands {
		if f := bash(command); !f.understood() || f.commands.String() != want {
			t.Errorf("%q: got %q, understood %t, want %q, true", command, f.commands, f.understood(), want)
		}
	}
}

// opaqueCommands has a command of each script that must still be visible to a forbid.
var opaqueCommands = map[string]string{
	`echo $(rm x)`: "rm", "echo `rm x`": "rm", `echo "a$(rm x)"`: "rm", `cat <(rm x)`: "rm", `echo ${a:-$(rm x)}`: "rm", `A=$(rm x)`: "rm",
	"cat <<EOF\n$(rm x)\nEOF": "rm", `cat <<<"$(rm x)"`: "rm", `ls > $(rm x)`: "rm", `echo $((a[$(rm x)]))`: "rm", `[[ $(rm x) ]]`: "rm",
	`eval 'git push'`: "git push", `bash -lc 'sh -c "git push"'`: "git push", `xargs -n 1 rm`: "rm", `sudo -u root rm x`: "rm",
	`find . -exec rm {} +`: "rm", `env -i rm x`: "rm", `git -c core.pager=x push`: "git push", `ls() { rm x; }; ls`: "rm",
	`for PATH in .; do ls; done`: "ls", `git push $FLAGS`: "git push", `git push -{f,u}`: "git push", `git push $'\x2df'`: "git push",
	`git remote -v add a b`: "git remote add", `git --exec-path=. status`: "git status",

	`$CMD`: "", `r? x`: "", `{rm,x}`: "", `"git status"`: "", `"CI=" x`: "", `git "stash list"`: "", `env -S 'rm x'`: "", `env`: "", `. ./x`: "",
	`declare -n a=PATH`: "", `export "$A"`: "", `a[0]=1`: "", `ls {a}>x`: "", `echo $=a`: "", `ls *(e:x:)`: "", `cat .en?`: "",
	`git commit`: "", `git add -p`: "", `git diff --output=x`: "", `git log --grep -- --outp=x`: "", `git grep -nOrm a`: "", `git diff *`: "", `rg --pre=rm a`: "", `rg a *`: "",
	`find . -delete`: "", `sort -uo x`: "", `uniq a b`: "", `go test --exec=rm`: "", `make --ev=x test`: "", `make test 'V=$(shell x)'`: "",
	`sed '1e rm x' a`: "", `sed s/a/b/e a`: "", `sed -n 1p -e 'w x' a`: "", `sed -f x`: "", `sed -i.bak 1d a`: "", `awk 1`: "",
	`printf -v PATH .`: "", `printf %n PATH`: "", `test -v 'a[$(rm x)]'`: "", `cat < /dev/tcp/127.0.0.1/1`: "", `ls > .g*/config`: "",
	`cp --target-directory=.git a`: "", "echo a\r#; rm x": "", "ls # \\\nrm x": "", "echo \"$\\\n(rm x)\"": "",
	"echo \"$(cat <<EOF\n$(rm x)\nEOF\n)\"": "rm", "echo \"$(cat <<'EOF'\n)\"; rm x; \"\nEOF\n)\"": "", "echo \"$(cat <<'EOF' | sh\nx\nEOF\n)\"": "sh",
}

func TestOpaqueCommands(t *testing.T) {
	for command, visible := range opaqueCommands {
		if f := bash(command); f.understood() || f.unreadable || visible != "" && !f.commands[visible] {
			t.Errorf("%q: got %q, opaque %t, unreadable %t, want it opaque with %q", command, f.commands, f.opaque, f.unreadable, visible)
		}
	}
}

// Padding or a syntax error must not hide a program from a forbid.
func TestUnreadableCommands(t *testing.T) {
	for _, command := range []string{
		"rm x\n(", strings.Repeat("a", maxScriptBytes) + "; rm x", strings.Repeat("ls && ", 40000) + "rm x", strings.Repeat("env ", 20) + "rm x",
		strings.Repeat("eval ", 20) + "rm x", strings.Repeat("( ", 100000), "echo $((" + strings.Repeat("(", 200000), strings.Repeat("$(", 100000),
		"ls" + strings.Repeat(" a", 100000) + "; rm x",
	} {
		if !bash(command).unreadable {
			t.Errorf("%.40q: got readable sets, want unreadable", command)
		}
	}
}

func TestForcedPush(t *testing.T) {
	for command, want := range map[string]bool{
		"git push --force": true, "git push -f": true, "git push -uf origin a": true, "git push origin +main": true, "git push origin '+a:b'": true,
		"git push --force-with-lease=a": true, "git push --force-w": true, "git push --mirr": true, "git -C x push origin -f": true,
		"./git push -f": true, "sudo git push -f": true, "sh -c 'git push -f'": true, "git -c a=b push -f": true,
		"git push -u origin a": false, "git push --follow-tags": false, "git add -f a; git push": false,
	} {
		if f := bash(command); f.flags["git push --force"] != want {
			t.Errorf("%q: got flags %q, want a forced push: %t", command, f.flags, want)
		}
	}
}

func TestWrites(t *testing.T) {
	for _, c := range []struct {
		facts         *facts
		writes, names string
	}{
		{bash(`ls 2>&1 >/dev/null <in >>a/../Out &>b >&c`), "Out, b, c", "b, c, out"},
		{bash(`cd .git; mkdir -p x | tee /etc/y; sed -i 1d z`), "/etc/y, x, z", ".git, /etc, etc, x, y, z"},
		{input("Write", "file_path", "/app/../etc/x"), "/etc/x", "/etc, etc, x"},
		{input("Edit", "file_path", `C:\a\.GIT`), `C:\a\.GIT`, ".git, a, c:"},
		{input("Read", "file_path", "a"), "", ""},
		{input("apply_patch", "command", "*** Begin Patch\n*** Update File: a\n *** Move to: ../b \r\n+*** Add File: c\n*** End Patch"), "../b, a", ".., /b, a, b"},
	} {
		if f := c.facts; !f.understood() || f.writes.String() != c.writes || f.writeNames.String() != c.names {
			t.Errorf("got writes %q with names %q, understood %t, want %q with %q", f.writes, f.writeNames, f.understood(), c.writes, c.names)
		}
	}
	for _, f := range []*facts{input("Write", "other", "a"), input("apply_patch", "command", "a"), input("Bash", "cmd", "ls"), input("PowerShell", "command", "ls")} {
		if f.understood() {
			t.Errorf("got %+v, want an unknown input not to be understood", f)
		}
	}
}

// A command that follows an understood script must be visible, or the whole must not be understood.
func FuzzScript(f *testing.F) {
	for _, seeds := range []map[string]string{understoodCommands, opaqueCommands} {
		for command := range seeds {
			f.Add(command)
		}
	}
	for _, command := range level8Commands {
		f.Add(command)
	}
	f.Fuzz(func(t *testing.T, command string) {
		if !bash(command).understood() || strings.Contains(command, "<<") {
			return
		}
		if got := bash(command + "\n\nmarker"); got.understood() && !got.programs["marker"] {
			t.Errorf("got programs %q, want marker among them", got.programs)
		}
	})
}
