package launch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/sandbox/egress"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	guestServers = "/.claude/creto-mcp.json" // below the home directory
	guestManaged = "/etc/claude-code"
)

// guestFiles reads a sandbox's files.
type guestFiles interface {
	Download(ctx context.Context, path string, w io.Writer) error
	DownloadDir(ctx context.Context, remote, local string, o creto.DownloadDirOptions) error
}

// addServers gives Claude Code the MCP servers that the node offers.
func (p *Sandboxed) addServers(ctx context.Context, s guestFiles) error {
	if p.HookClient != string(hook.Claude) || !TakesMCP(p.HookClient, p.final.Args) {
		return nil
	}
	var text bytes.Buffer
	if err := s.Download(ctx, egress.ServersFile, &text); errors.Is(err, creto.ErrNoFile) {
		return nil
	} else if err != nil {
		return err
	}
	var list egress.ServerList
	if err := json.Unmarshal(text.Bytes(), &list); err != nil {
		return err
	}
	if list.Problem != "" {
		p.infof(NoServersNotice, list.Problem)
		return nil
	}
	urls := map[string]string{}
	for _, server := range list.Servers {
		urls[hook.GatewayPrefix+server.Name] = "http://" + p.guest.InferenceHost + "/mcp/" + server.Name
		if server.ConnectURL != "" {
			p.infof(ConsentNotice, server.Name, server.ConnectURL)
		}
	}
	p.files[guestServers] = mcpConfig(urls, map[string]string{}) // the node adds the token
	return p.addServersFlag(ctx, s)
}

// addServersFlag names the file of servers, unless the image's managed settings would then keep
// Claude Code from starting.
func (p *Sandboxed) addServersFlag(ctx context.Context, s guestFiles) error {
	managed, err := os.MkdirTemp("", "creto-managed-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(managed)
	c := Command{Args: slices.Clone(p.final.Args)}
	if err = s.DownloadDir(ctx, guestManaged, managed, creto.DownloadDirOptions{}); err == nil || errors.Is(err, creto.ErrNoFile) {
		_, err = c.addClaudeMCP(p.guest.Home+guestServers, managed)
	}
	if err != nil {
		p.infof(NoServersNotice, strings.ReplaceAll(err.Error(), managed, "the image's "+guestManaged))
	}
	p.final.Args = c.Args
	return nil
}

func (p *Sandboxed) infof(format string, args ...any) {
	if p.Infof != nil {
		p.Infof(format, args...)
	}
}
