//go:build unix

package console

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

func TestSandboxesInBrowser(t *testing.T) {
	lane.System(t)
	t.Setenv("CRETO_BIN", sandboxtest.Installed(t))
	d := startReports(t, "--sandbox")
	d.creto(t, "agent", "create", "bot")
	d.creto(t, "sandbox", "template", "set", "missing", "--image", "oci:"+d.dir+"/"+markupName, "--digest", "sha256:"+strings.Repeat("0a", 32), "--wait", "0")
	ended := d.creto(t, "sandbox", "create", "--agent", "bot", "--template", "python", "-q")
	d.creto(t, "sandbox", "exec", ended, "--agent", "bot", "--", "sh", "-c", "! getent hosts denied.test")
	d.creto(t, "sandbox", "kill", ended, "--agent", "bot")
	running := d.creto(t, "sandbox", "create", "--agent", "bot", "--template", "python", "-q")

	v := newViewer(t, d, "dev-owner")
	if page := v.get("sandboxes", 200, "#"+ended, "#"+running, "userspace-kernel", "egress denial", markupName); strings.Contains(page, "<img src=x") {
		t.Error("an image's name became markup")
	}
	if got := find(`/sandboxes/(\d+)"`, v.get("sandboxes?state=running&agent=bot", 200)); len(got) != 1 || got[0] != running {
		t.Errorf("got running sandboxes %v, want %s", got, running)
	}
	v.get("sandboxes/"+ended, 200, "dev-owner › bot", "killed", "Run time", "sha256:", "denied.test")
	// The sandbox that ended and the one that runs have evidence.
	if got := proofs(t, d, v, "timeline?agent=bot"); strings.Count(strings.Join(got, " "), "sandbox") != 2 {
		t.Errorf("the timeline has files of the kinds %v, want two of sandboxes", got)
	}

	d.creto(t, "run", "--agent", "bot", "--sandbox", "python", "--", "echo", markupName)
	id := find(`/sandboxes/(\d+)"`, v.get("sandboxes", 200))[0]
	file := d.creto(t, "sandbox", "evidence", "--run", id, "--out", d.dir+"/run.creto-run", "-q")
	if text := d.creto(t, "verify", file); !strings.Contains(text, "command   echo") {
		t.Errorf("the run's evidence lacks its command:\n%s", text)
	}
	d.runScript(t, "sandboxes.mjs", "SANDBOX="+ended, "RUN="+id)
}
