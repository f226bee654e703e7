package compat

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestEvidence verifies the evidence files that the releases wrote, without a cluster.
// The verdict must be the release's, and must change if the file does.
func TestEvidence(t *testing.T) {
	lane.E2E(t)
	bin := currentBinary(t)
	for _, release := range append([]string{level6Setup, level7Setup, level8Setup, level8Invoices}, releases[2:]...) {
		t.Run(release, func(t *testing.T) { testEvidence(t, bin, release) })
	}
}

func testEvidence(t *testing.T, bin, release string) {
	var verdicts []struct {
		Command, File string
		Exit          int
		Output        any
	}
	check(t, json.Unmarshal(read(t, release, "verdicts.json"), &verdicts))
	if len(verdicts) == 0 {
		t.Fatal("the fixture has no verdicts")
	}
	c := cli{bin: bin, files: unpack(t, release), vars: readAbout(t, release).Vars}
	run := func(line string) (code int, output []byte) {
		output, err := c.command(t, line+" -o json").Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return exit.ExitCode(), output
		}
		check(t, err)
		return 0, output
	}
	for _, want := range verdicts {
		code, output := run(want.Command)
		var got any
		if err := json.Unmarshal(output, &got); err != nil || code != want.Exit {
			t.Errorf("creto %s: got exit code %d, want %d:\n%s", want.Command, code, want.Exit, output)
			continue
		}
		compareJSON(t, "creto "+want.Command+": ", got, want.Output)

		path := filepath.Join(c.files, want.File)
		intact := readText(t, path)
		damaged := []byte(intact)
		damaged[len(damaged)/20] ^= 1
		check(t, os.WriteFile(path, damaged, 0o600))
		if code, _ := run(want.Command); code == 0 || code == want.Exit {
			t.Errorf("creto %s with a bit flipped in %s: got exit code %d, want another failure", want.Command, want.File, code)
		}
		writeText(t, path, intact)
	}
}
