package activity

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/display"
)

func TestMatch(t *testing.T) {
	const arguments = `{"command":"cd api\nRM -rf \"prod.env\" 顧客名簿","content":"format notes.txt",` +
		`"edits":[{"filePath":"/src/a.go"}],"id":12345678901234567890,"none":null,"glob":"**/.npmrc","uri":"file:///srv/re\u0301sume\u0301.pdf"}`
	values := Values([]byte(arguments))
	for search, want := range map[string][2]bool{
		"":                     {true, true},
		"-rf rm":               {true, true}, // after an escaped line break
		`"prod.env"`:           {true, true},
		".env":                 {true, true},
		"名簿":                   {true, true},
		"src/a.go":             {true, true},
		"notes.txt":            {true, true},
		".npmrc":               {true, true},
		"srv/résumé.pdf":       {true, true},
		"12345678901234567890": {true, true},
		"rmat":                 {false, true},
		"rm absent":            {false, false},
		"command":              {false, false},
		"nil":                  {false, false},
	} {
		if got := [2]bool{Match(search, values), contains(search, values)}; got != want {
			t.Errorf("%q: got %v as words and as a file, want %v", search, got, want)
		}
	}
}

func TestQueueSearchMatchesPrefixes(t *testing.T) {
	for search, want := range map[string]bool{
		"support": true, "SHELL": true, "support-a exec": true, "shell.ex": true, "#20": true,
		"port": false, "support pay": false,
	} {
		if got := Match(search, "support-agent tool.shell.exec #20"); got != want {
			t.Errorf("%q: got %t, want %t", search, got, want)
		}
	}
}

func TestRepeatedWordsCountOnce(t *testing.T) {
	if got := termsOf(strings.Repeat("git GIT push ", 1000)); !slices.Equal(got, []string{"git", "push"}) {
		t.Errorf("got %q", got)
	}
}

func TestSelectRefusesTheZeroID(t *testing.T) {
	zero := func(context.Context, string) (nhi.ID, error) { return nhi.ID{}, nil }
	for _, names := range [][3]string{{"x"}, {1: "x"}, {2: "x"}} {
		if err := new(Search).Select(t.Context(), names[0], names[1], names[2], zero, zero); err == nil {
			t.Errorf("%q: got no error, so the filter would be dropped", names)
		}
	}
}

func TestFileIsFoundFromAnyDirectory(t *testing.T) {
	for _, c := range []struct {
		tool, arguments, dir string
		want                 bool
	}{
		{"Read", `{"file_path": "/app/payments/config.yaml"}`, "/app", true},
		{"Bash", `{"command": "cat config.yaml"}`, "/app/payments", true},
		{"Bash", `{"command": "cd payments && sed -i s/a/b/ ./config.yaml"}`, "/app", true},
		{"Bash", `{"command": "echo a > ../config.yaml"}`, "/app/payments/src", true},
		{"Bash", `{"command": "git -C payments checkout config.yaml"}`, "/app", true},
		{"Edit", `{"file_path": "config.yaml"}`, "/app/payments", true},
		{"apply_patch", `{"command": "*** Update File: config.yaml\n"}`, "/app/payments", true},
		{"Bash", `{"command": "(cd payments; ls); cat config.yaml"}`, "/app", false},
		{"Bash", `{"command": "cat config.yaml"}`, "/app/shop", false},
	} {
		a := display.Request{Operation: "tool." + c.tool, Parameters: []byte(c.arguments)}
		if got := namesFile("payments/config.yaml", a, Values(a.Parameters), func() string { return c.dir }); got != c.want {
			t.Errorf("%s in %s: got %t, want %t", c.arguments, c.dir, got, c.want)
		}
	}
}
