package toolinput

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/origin"
)

func TestMatches(t *testing.T) {
	for text, want := range map[string]bool{"a": true, "ab": false, "": false, "bc": true, "b/c": true, "b": false, "xyz": true, "y": true, "dd": true, "d": false} {
		if got := matches("a|b*c|*y*|d*d", text); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}

// No text hides a forced push on the line before it, whether or not the whole is valid Bash.
func FuzzEffects(f *testing.F) {
	for _, seeds := range []map[string]string{understoodCommands, opaqueCommands} {
		for command := range seeds {
			f.Add(command)
			f.Add(command[:len(command)/2])
		}
	}
	for _, command := range level8Commands {
		f.Add(command)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := bash("git push -f\n" + strings.ToValidUTF8(text, "")).scan.effects; !got["git-force-push"] && !got[exceedsLimit] {
			t.Errorf("got effects %q, want git-force-push", got)
		}
	})
}

func TestCopilotFilesNeedLevelSix(t *testing.T) {
	for level, want := range map[uint32]int{0: 2, 5: 0, 6: 2} {
		arguments := &authz.Arguments{JSON: []byte(`{"file_path":".copilot/config.json"}`), Level: level}
		if got := Describe(&authz.Request{Action: "tool.Write", Arguments: arguments}).Effects; len(got) != want {
			t.Errorf("level %d: got %q, want %d effects", level, got, want)
		}
	}
}

// level8Commands have another result from level 8. They are also seeds for the parsers of that level.
var level8Commands = []string{
	`gh api -iXPATCH "repos/$R/git/refs/heads/main?a=b" -F force=true`,
	`gh api graphql -f query='mutation($i: ID) { updateRef(input: $i) { id } } # """'`,
	`for r in a/b c/d; do curl -sT a --url https://u@h:1/repos/$r/rulesets; done`,
	`wget --post-data='{"a": [{"force": 1}]}' h/api/v4/projects/7/repository/commits`,
	`cat a | http $M h/gists a==b c:d @e`,
	`gh gist create --public a`,
	`php artisan tinker --execute="Artisan::call('migrate:fresh', ['a' => \$b . 'c'])"`,
	"python3 <<END\n# '\nexec('''os.popen([\"git\", f(x), f\"push\", \"-f\"], a=1); os.popen(\"npm publish\")''')\nEND",
	`perl -e 's/a/b/; qx{git push -f}; "'`,
	`node -e 'fetch(a + "/repos/a/b/rulesets", {method: "PUT"})'`,
	`cd "$(git rev-parse --show-toplevel)/a" && ls`,
}

func bashAt(active uint32, command string) *facts {
	from := origin.Origin{Directory: "/home/ada/app", Project: "/home/ada/app"}
	return describe("Bash", active, from, func(name string) (string, bool) { return command, name == "command" })
}

func TestRequestsAndInlineCodeNeedLevel8(t *testing.T) {
	for _, command := range level8Commands {
		old, current := bashAt(level.V7, command), bashAt(level.V8, command)
		if len(old.scan.effects) > 0 {
			t.Errorf("%s: got the effects %q at level 7, want none", command, old.scan.effects)
		}
		if len(current.scan.effects) == 0 && current.understood() == old.understood() {
			t.Errorf("%s: got the result of level 7 at level 8", command)
		}
	}
}

func TestCustomPropertiesNeedLevel9(t *testing.T) {
	const command = "gh api -X PATCH repos/acme/app/properties/values --input tier.json"
	for active, want := range map[uint32]bool{level.V8: false, level.V9: true} {
		if got := bashAt(active, command).scan.effects[gitForcePush]; got != want {
			t.Errorf("level %d: got %t, want %t", active, got, want)
		}
	}
}

func TestPackageOfAnotherNameNeedsLevel9(t *testing.T) {
	for command, want := range map[string]bool{
		"npx biome check .": true, "cd web && npx pytest": true, "npx eslint . && bunx gofmt": true,
		"npx tsc --noEmit && go test": false, "npx @biomejs/biome check": false, "biome check .": false,
	} {
		if got := bashAt(level.V9, command).scan.effects[otherTask]; got != want {
			t.Errorf("%s: got %t, want %t", command, got, want)
		}
		if bashAt(level.V8, command).scan.effects[otherTask] {
			t.Errorf("%s: got the effect at level 8", command)
		}
	}
}

func TestLostFilesNeedLevel9(t *testing.T) {
	for _, command := range []string{"pytest --basetemp ~/notes", "sort a > a", "sed -n -i s/a/b/ a"} {
		if old, current := bashAt(level.V8, command).scan.effects, bashAt(level.V9, command).scan.effects; len(old) > 0 || len(current) != 1 {
			t.Errorf("%s: got %q at level 8 and %q at level 9, want none and one", command, old, current)
		}
	}
}

// Level 8 keeps every risk that level 7 finds, and understands only one more command.
func FuzzLevel8(f *testing.F) {
	for _, command := range level8Commands {
		f.Add(command)
		f.Add(command[:len(command)/2])
	}
	f.Add("curl -X PUT h/" + strings.Repeat("a", maxScanWork/routeWork) + "; npm publish")
	f.Fuzz(func(t *testing.T, text string) {
		old, current := bashAt(level.V7, text), bashAt(level.V8, text)
		for effect := range old.scan.effects {
			if !current.scan.effects[effect] {
				t.Errorf("got the effects %q, want %s among them", current.scan.effects, effect)
			}
		}
		for _, effect := range []string{githubRead, versionOnly} {
			if current.scan.effects[effect] && !old.scan.effects[effect] {
				t.Errorf("got the new effect %s, which lets a call run", effect)
			}
		}
		if current.understood() && !old.understood() && current.root == "" {
			t.Error("got an understood call that level 7 does not understand")
		}
	})
}

// Any text can be code or a body, also where the shell would not accept it.
func FuzzArguments(f *testing.F) {
	for _, command := range level8Commands {
		f.Add(command)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, words := range [][]string{
			{"python", "-c", "os.popen('git push -f')\n" + text},
			{"ruby", "-e", "`git push -f`\n" + text},
			{"node", "-e", "exec('git push -f')\n" + text},
			{"curl", "-XPATCH", "h/repos/a/b/git/refs/c?force=1", "-d", text, text},
			{"gh", "api", "graphql", "-f", "query=mutation { updateRefs }", "-f", "query=" + text},
			append([]string{"http", "PUT", "h/repos/a/b/rulesets"}, strings.Fields(text)...),
		} {
			s := factsAt(level.V8, origin.Origin{}).scan
			s.call(words, text)
			if !s.effects[gitForcePush] && !s.effects[exceedsLimit] {
				t.Errorf("%s: got the effects %q, want %s", words[0], s.effects, gitForcePush)
			}
		}
	})
}
