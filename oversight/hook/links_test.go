package hook

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/toolinput"
)

func TestPathsThatLeaveTheProjectThroughALink(t *testing.T) {
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"app/dist", "app/web", "datasets"} {
		if err := os.MkdirAll(filepath.Join(home, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{"app/build": "../datasets", "app/web/Out": "../../datasets", "app/target": "dist"} {
		if err := os.Symlink(target, filepath.Join(home, link)); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]string{
		"rm -rf build/": "delete-outside", "rm -rf build/*": "delete-outside", "cd build && rm -rf ./old": "delete-outside",
		"cd web; rm -rf Out/": "delete-outside", "pytest --basetemp=build": "delete-outside", "date > build/a.txt": "delete-maybe-outside",
		"rm build": "", "rm -rf dist/": "", "rm -rf target/": "", "ls build/": "",
	} {
		input, _ := json.Marshal(map[string]string{"command": command})
		from := origin.Origin{Client: "claude", Directory: home + "/app", Project: home + "/app"}
		references, _ := json.Marshal(append(from.References(), new(Hook).links(&event{Tool: "Bash", Input: input}, from)...))
		references = []byte(strings.ReplaceAll(string(references), home, "/home/ada")) // a temporary directory is exempt
		got := toolinput.Describe(&authz.Request{Action: "tool.Bash", Arguments: &authz.Arguments{JSON: input, References: references}}).Effects
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got the effects %q, want %q", command, got, want)
		}
	}
}
