package launch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	creto "github.com/creto-systems/creto/sdk/go"
)

// A Guest describes the inside of a run's sandbox.
type Guest struct {
	Home, Dir     string // absolute
	InferenceHost string
	Repository    string // as in Gateway
}

// A Sandboxed is a program that is configured for a run's sandbox.
type Sandboxed struct {
	// HookClient names the client if it checks its tool calls with the node's hook.
	HookClient string
	// Infof, if set, tells the user about MCP servers that the program cannot use.
	Infof func(format string, args ...any)

	final        *creto.Command // the caller's
	command      Command
	guest        Guest
	files        map[string]string // by path below the home directory
	userSettings string            // names the user's --settings, if any
}

// PrepareSandboxed changes the arguments and variables of c for a run. It adds nothing from the local
// environment. client is as in [Prepare].
func PrepareSandboxed(g Guest, client string, c *creto.Command) (*Sandboxed, error) {
	p := &Sandboxed{guest: g, final: c, command: Command{Args: slices.Clone(c.Args), Env: map[string]string{}}}
	maps.Copy(p.command.Env, c.Env)
	p.command.labelRepository(g.Repository)
	_, d, err := describe(client, c.Args[0])
	switch {
	case err != nil:
	case d.noSandbox != "":
		err = errors.New(d.noSandbox)
	case d.configureSandbox != nil:
		err = d.configureSandbox(p)
	default:
		err = d.configure(&p.command, p.gateway())
	}
	if err != nil {
		return nil, err
	}
	c.Args, c.Env = p.command.Args, p.command.Env
	return p, nil
}

func (p *Sandboxed) gateway() Gateway {
	return Gateway{URL: BaseURL("http://" + p.guest.InferenceHost), Repository: p.guest.Repository}
}

// configureCodex turns off Codex's own sandbox, which cannot start in gVisor. Flags override this file.
func (p *Sandboxed) configureCodex() error {
	p.files = map[string]string{"/.codex/config.toml": "sandbox_mode = \"danger-full-access\"\n"}
	return configureCodex(&p.command, p.gateway())
}

// Install writes the program's configuration files to the sandbox. If the node offers MCP servers, it
// adds them to the arguments of the command that [PrepareSandboxed] got.
func (p *Sandboxed) Install(ctx context.Context, s *creto.Sandbox) error {
	if err := p.addServers(ctx, s); err != nil {
		return fmt.Errorf("add the MCP gateway's servers: %w", err)
	}
	for name, text := range p.files {
		if err := s.Upload(ctx, p.guest.Home+name, strings.NewReader(text), 0o600); err != nil {
			return fmt.Errorf("write %s: %w", p.guest.Home+name, err)
		}
	}
	if p.userSettings == "" {
		return nil
	}
	if err := p.confirmClaudeHook(ctx, s); err != nil {
		return fmt.Errorf("cannot confirm that Claude Code will run the hook together with --settings: %w", err)
	}
	return nil
}
