package launch

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	creto "github.com/creto-systems/creto/sdk/go"
)

// fakeGuest has the node's list of servers, and one empty managed file.
type fakeGuest struct{ list, managed string }

func (g fakeGuest) Download(_ context.Context, _ string, w io.Writer) error {
	if g.list == "" {
		return creto.ErrNoFile
	}
	_, err := io.WriteString(w, g.list)
	return err
}

func (g fakeGuest) DownloadDir(_ context.Context, _, local string, _ creto.DownloadDirOptions) error {
	if g.managed == "" {
		return creto.ErrNoFile
	}
	return os.WriteFile(filepath.Join(local, g.managed), []byte("{}"), 0o600)
}

func TestSandboxedMCPServers(t *testing.T) {
	const wiki = `{"servers": [{"name": "wiki"}]}`
	for _, c := range []struct {
		args   string
		guest  fakeGuest
		added  bool
		notice string
	}{
		{args: "claude -p hi", guest: fakeGuest{list: wiki}, added: true},
		{args: "claude", guest: fakeGuest{wiki, "managed-settings.json"}, added: true},
		{args: "claude", guest: fakeGuest{list: `{"servers": [{"name": "wiki", "connect_url": "PAGE"}]}`}, added: true, notice: "connect your account at PAGE"},
		{args: "claude"},
		{args: "claude --strict-mcp-config", guest: fakeGuest{list: wiki}},
		{args: "codex", guest: fakeGuest{list: wiki}},
		{args: "claude", guest: fakeGuest{list: `{"problem": "HTTP 503"}`}, notice: "servers: HTTP 503"},
		{args: "claude", guest: fakeGuest{wiki, "managed-mcp.json"}, notice: "the image's /etc/claude-code"},
	} {
		command := creto.Command{Args: strings.Fields(c.args)}
		p, err := PrepareSandboxed(testGuest, "", &command)
		if err != nil {
			t.Fatal(err)
		}
		var notice string
		p.Infof = func(format string, args ...any) { notice += fmt.Sprintf(format, args...) }
		if err := p.addServers(t.Context(), c.guest); err != nil {
			t.Fatal(err)
		}
		if slices.Contains(command.Args, "--mcp-config=/home"+guestServers) != c.added {
			t.Errorf("%+v: got the arguments %q", c, command.Args)
		}
		if c.added && !strings.Contains(p.files[guestServers], `"url":"http://gateway.test/mcp/wiki"`) {
			t.Errorf("%+v: got the file %s", c, p.files[guestServers])
		}
		if !strings.Contains(notice, c.notice) || c.notice == "" && notice != "" {
			t.Errorf("%+v: got the notice %q", c, notice)
		}
	}
}
