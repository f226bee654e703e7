package launch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/hook"
)

// A descriptor has all in which starting one client differs from starting another. A function that is
// nil does not apply to the client.
type descriptor struct {
	npmPackage string // if it differs from the program's name

	// configure adds what the client needs beyond the standard variables.
	configure func(*Command, Gateway) error
	// refusesAzure means that the client has no mode for Azure's routes, and plainBedrock that it accepts
	// an http:// URL for Bedrock.
	refusesAzure, plainBedrock bool
	// continueSession lets the arguments resume a session from before or outside `creto run`.
	continueSession func(*Command)
	// startsSession is false for arguments that cannot take MCP servers. nil means that all can.
	startsSession func(*Command) bool
	// addMCP adds servers by their URLs, and reports whether the client will load them.
	addMCP func(c *Command, urls map[string]string) (bool, error)

	installHook func(context.Context, *Command, handler) error
	noHook      string // why there is no installHook, for a known client
	transcripts transcripts

	// managedSettings returns the text of the managed file, which belongs in managedPlace.
	managedSettings func(Fleet) (string, error)
	managedPlace    string
	managedNotes    func(Fleet) []string // what the file turns off or does not cover
	// managedFiles returns the files in which an administrator can select the gateway.
	managedFiles func() []string

	configureSandbox func(*Sandboxed) error
	noSandbox        string // why the client cannot run in a sandbox
}

const generic = "generic"

var descriptors = map[string]descriptor{
	"claude": {
		npmPackage: "claude-code",
		configure:  configureClaude, refusesAzure: true, plainBedrock: true,
		addMCP: func(c *Command, urls map[string]string) (bool, error) {
			return c.addClaudeMCP(mcpConfig(urls, proxyKey), claudeManagedDir())
		},

		installHook: func(ctx context.Context, c *Command, h handler) error {
			dir, err := os.Getwd()
			if err != nil {
				return err
			}
			return c.installClaudeHook(ctx, h, claudeManagedDir(), dir)
		},
		transcripts: transcripts{home: (*Command).claudeHome, pattern: "projects/*/*.jsonl", answer: `"role":"assistant"`, writers: claudeWriters},

		managedSettings: func(f Fleet) (string, error) { return indentJSON(f.claudeSettings()) },
		managedPlace:    "/etc/claude-code/managed-settings.json, or on macOS in /Library/Application Support/ClaudeCode",
		managedNotes:    Fleet.claudeNotes,
		managedFiles:    func() []string { return claudeManagedFiles(claudeManagedDir()) },

		configureSandbox: (*Sandboxed).configureClaude,
	},
	"codex": {
		configure: configureCodex, refusesAzure: true,
		continueSession: (*Command).continueCodexSession,
		addMCP:          (*Command).addCodexMCP,

		installHook: func(ctx context.Context, c *Command, h handler) error { return c.installCodexHook(ctx, h) },
		transcripts: transcripts{home: (*Command).codexHome, pattern: codexSessions, answer: `"role":"assistant"|"type":"\w+_call"`, writers: openedBy},

		managedSettings: func(f Fleet) (string, error) { return f.codexRequirements(), nil },
		managedPlace:    codexManagedFile,
		managedNotes:    Fleet.codexNotes,
		managedFiles:    func() []string { return []string{codexManagedFile} },

		configureSandbox: (*Sandboxed).configureCodex,
	},
	"copilot": {
		configure:     configureCopilot,
		startsSession: (*Command).startsCopilotSession,
		addMCP:        (*Command).addCopilotMCP,

		installHook: func(ctx context.Context, c *Command, h handler) error {
			return c.installCopilotHook(ctx, h, copilotManagedDir)
		},
		transcripts: transcripts{
			home: (*Command).copilotHome, pattern: "session-state/*/events.jsonl", answer: `"type":"assistant\.message"`, writers: copilotWriters,
		},

		managedSettings: func(f Fleet) (string, error) { return f.Hook.handler(hook.Copilot).copilotFile(), nil },
		managedPlace:    copilotManagedDir + "/policy.d/creto.json, owned by root and with mode 644",
		managedNotes:    Fleet.copilotNotes,
	},
	gemini: {
		npmPackage: "gemini-cli",
		configure:  configureGemini,
		noHook:     "the tool calls of Gemini CLI cannot be checked; use Claude Code, Codex or Copilot CLI",
		noSandbox:  "a sandbox cannot reach the gateway's Gemini routes; use another coding agent, or remove --sandbox",
	},
	"opencode": {
		npmPackage: "opencode-ai",
		configure:  configureOpencode, refusesAzure: true,
		noHook: "the tool calls of opencode cannot be checked; use Claude Code, Codex or Copilot CLI",
	},
	generic: {configure: func(*Command, Gateway) error { return nil }},
}

// Clients returns the names that [Prepare] accepts as a client.
func Clients() []string { return slices.Sorted(maps.Keys(descriptors)) }

// describe returns the descriptor of a client, or of the program if client is empty.
func describe(client, program string) (name string, _ descriptor, _ error) {
	name = cmp.Or(client, detect(program))
	d, ok := descriptors[name]
	if !ok {
		return name, d, fmt.Errorf("unknown client %q; use one of %s", name, strings.Join(Clients(), ", "))
	}
	return name, d, nil
}

func detect(program string) string {
	name := programName(program)
	if _, known := descriptors[name]; known {
		return name
	}
	return generic
}

func programName(program string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(filepath.Base(program)), ".exe"), ".cmd")
}

// isWrapped reports whether another program, such as npx, starts the client.
func (c *Command) isWrapped(client string) bool { return programName(c.Args[0]) != client }

// namedClient returns the known client that a command line starts, directly or through a wrapper.
func namedClient(args []string) string {
	for _, arg := range args {
		name, _, _ := strings.Cut(filepath.Base(arg), "@") // a package's version
		for client, d := range descriptors {
			if client != generic && (programName(name) == client || name != "" && name == d.npmPackage) {
				return client
			}
		}
	}
	return generic
}

// StartsCodingAgent reports whether a command line starts a known coding agent, directly or
// through a wrapper such as npx. client is as in [Prepare].
func StartsCodingAgent(client string, args []string) bool {
	return client != "" && client != generic || namedClient(args) != generic
}

// wrappers run a program that their arguments name. The arguments of others can be anything.
var wrappers = strings.Fields("npx bunx pnpm pnpx yarn npm bun env sh bash zsh nice time timeout sudo mise direnv docker")

// HasHook reports whether a command line starts a client that can run the hook, as far as it shows.
func HasHook(client string, args []string) bool {
	return descriptors[client].installHook != nil || descriptors[startedClient(args)].installHook != nil
}

// startedClient returns the known client that a command line starts, also through a wrapper or a link.
func startedClient(args []string) string {
	words := []string{args[0]}
	if slices.Contains(wrappers, programName(args[0])) {
		words = strings.Fields(strings.Join(args, " "))
	} else if path, err := exec.LookPath(args[0]); err == nil {
		target, _ := filepath.EvalSymlinks(path) // an installer keeps its versions in claude/versions
		words = append(words, strings.TrimSuffix(target, "/versions/"+filepath.Base(target)))
	}
	return namedClient(words)
}

// CheckWrapper refuses a coding agent that [Prepare] would take for any other program. It would
// ignore the standard variables, and call its own provider.
func CheckWrapper(client string, args []string) error {
	if started := startedClient(args); client == "" && started != detect(args[0]) {
		return fmt.Errorf("%s seems to start %s, which can bypass the gateway without its own settings; pass --client %[2]s, or --client generic if it does not",
			filepath.Base(args[0]), started)
	}
	return nil
}
