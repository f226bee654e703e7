//go:build unix

package launch

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/oversight/gap"
)

func TestSessionWithoutStartEventEnds(t *testing.T) {
	const (
		id     = "01234567-89ab-cdef-0123-456789abcdef"
		answer = `printf '{"cwd":"%s","role":"assistant"}' "$PWD" >.claude/projects/p/` + id + `.jsonl`
	)
	start := `echo '{"session_id":"` + id + `"}' | (` + startHandler.Command + ");"
	for name, c := range map[string]struct {
		script  string
		missing bool
	}{
		"hook":                  {script: start + answer},
		"no prompt":             {script: "true"},
		"another run's session": {script: "CRETO_RUN=other;" + start + answer},
		"another directory":     {script: "PWD=/elsewhere;" + answer},
		"no hook":               {script: answer, missing: true},
		"no hook, and no end":   {script: "trap '' TERM;" + answer + "; exec sleep 600", missing: true},
	} {
		home := t.TempDir()
		t.Chdir(home)
		writeFile(t, filepath.Join(home, ".claude/projects/p/earlier.jsonl"), `{"cwd":"`+home+`","role":"assistant"}`)
		recorded := false
		command := &Command{
			Args: []string{"/bin/sh", "-c", c.script}, Env: map[string]string{"HOME": home, "PATH": os.Getenv("PATH")},
			sendsStart: true, OnHookMissing: func() { recorded = true },
		}
		command.watchHook("claude", descriptors["claude"].transcripts)
		if _, err := command.Run(); errors.Is(err, ErrHookMissing) != c.missing || recorded != c.missing {
			t.Errorf("%s: got %v, recorded %t", name, err, recorded)
		}
	}
}

func TestReleasedManagedFileIsUnconfirmed(t *testing.T) {
	command := &Command{Env: map[string]string{"HOME": t.TempDir()}}
	command.watchHook("claude", descriptors["claude"].transcripts)
	if !slices.Equal(command.Gaps, []string{gap.HookUnconfirmed}) || command.watch.checkStart() != nil {
		t.Errorf("got the gaps %q and the warnings %q", command.Gaps, command.Warnings)
	}
}

func TestCodexSessionsContinue(t *testing.T) {
	home := t.TempDir()
	t.Chdir(home)
	store := func(name, fields string) {
		writeFile(t, filepath.Join(home, ".codex/sessions/2027/01/01/rollout-"+name+".jsonl"), `{"payload":{"id":"`+name+`",`+fields+"}}\n{}\n")
		info, err := os.Stat(home)
		if err == nil { // later sessions have longer names
			at := info.ModTime().AddDate(0, 0, len(name))
			err = os.Chtimes(filepath.Join(home, ".codex/sessions/2027/01/01/rollout-"+name+".jsonl"), at, at)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	here := `"cwd":"` + home + `",`
	store("A", here+`"source":"cli","model_provider":"openai"`)
	store("AA", here+`"source":"exec","model_provider":"creto-run","forked_from_id":"A"`)
	store("BBB", here+`"source":"exec","model_provider":"openai"`)
	store("CCCC", `"cwd":"/elsewhere","source":"cli","model_provider":"openai"`)
	store("DDDDD", here+`"source":{"subagent":"review"},"model_provider":"openai"`)
	for _, c := range []struct {
		args, want, warning string
		ownLogin            bool
	}{
		{args: "exec resume BBB go", want: "exec fork BBB go", warning: "a copy with a new ID"},
		{args: "exec resume --last go", want: "exec fork BBB go", warning: "a copy with a new ID"},
		{args: "resume --all --last", want: "fork CCCC", warning: "a copy with a new ID"},
		{args: "resume --last", want: "resume AA", warning: "its copy AA"},
		{args: "resume AA", want: "resume AA"},
		{args: "resume", want: "resume", warning: "the latest here is A"},
		{args: "exec go", want: "exec go"},
		{args: "resume BBB", want: "resume BBB", ownLogin: true},
		{args: "resume AA", want: "fork AA", warning: `"creto-run"`, ownLogin: true},
	} {
		command := &Command{Args: strings.Fields("codex " + c.args), Env: map[string]string{"HOME": home}, ownLogin: c.ownLogin}
		command.continueCodexSession()
		warnings := strings.Join(command.Warnings, "; ")
		if got := strings.Join(command.Args[1:], " "); got != c.want || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%+v: got %q and %q", c, got, warnings)
		}
	}
}
