//go:build unix

package launch

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/gap"
)

func TestSessionWithoutStartEventEnds(t *testing.T) {
	const (
		register = `printf '{"pid":%d,"sessionId":"new"}' "$pid" >.claude/sessions/1.json;`
		answer   = `printf '{"cwd":"%s","role":"assistant"}' "$PWD" >.claude/projects/p/new.jsonl`
	)
	start := startHandler.Command + ";"
	for name, c := range map[string]struct {
		script  string
		missing bool
	}{
		"hook":                {script: start + answer},
		"no prompt":           {script: "true"},
		"another directory":   {script: "PWD=/elsewhere;" + answer},
		"no hook":             {script: answer, missing: true},
		"no hook, and no end": {script: "trap '' TERM; pid=$$;" + register + answer + "; exec sleep 600", missing: true},
	} {
		home := t.TempDir()
		t.Chdir(home)
		writeFile(t, filepath.Join(home, ".claude/projects/p/earlier.jsonl"), `{"cwd":"`+home+`","role":"assistant"}`)
		writeFile(t, filepath.Join(home, ".claude/sessions/1.json"), "")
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

func TestOtherSessionsDoNotEndAnIdleOne(t *testing.T) {
	for name, text := range map[string]string{
		"another process's": `{"role":"assistant"}`,
		"its forked":        `{"forked_from_id":"old"} {"role":"assistant"}`,
	} {
		home := t.TempDir()
		command := &Command{Args: []string{"codex"}, Env: map[string]string{"HOME": home}, sendsStart: true}
		command.watchHook("codex", descriptors["codex"].transcripts)
		t.Cleanup(command.removeTempFile)
		writeFile(t, filepath.Join(home, ".codex/sessions/2027/01/01/rollout-new.jsonl"), text)
		isOwn := func(path string) bool { return name == "its forked" || command.watch.isWrittenHere(path) }
		var errs []error
		for range maxDoubts + 1 {
			errs = append(errs, command.watch.checkStart(isOwn))
		}
		if err := errors.Join(append(errs, command.watch.checkStart(func(string) bool { return true }))...); err != nil {
			t.Errorf("%s transcript: %v", name, err)
		}
	}
}

func TestReleasedManagedFileIsUnconfirmed(t *testing.T) {
	command := &Command{Env: map[string]string{"HOME": t.TempDir()}}
	command.watchHook("claude", descriptors["claude"].transcripts)
	if !slices.Equal(command.Gaps, []string{gap.HookUnconfirmed}) || command.watch.checkStart(nil) != nil {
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
		{args: "resume A", want: "fork AA", warning: "a copy with a new ID", ownLogin: true},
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

func TestHasHook(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "claude/versions/2.1.358"), "")
	if err := os.Symlink("claude/versions/2.1.358", filepath.Join(dir, "cc")); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]bool{
		"claude": true, "npx,@openai/codex": true, "sh,-c,claude -p go": true, dir + "/cc": true,
		"python3,app.py,--provider,claude": false, "gemini": false,
	} {
		if got := HasHook("", strings.Split(args, ",")); got != want {
			t.Errorf("%s: got %t, want %t", args, got, want)
		}
	}
}
