package launch

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
)

// Codex resumes a session only with the provider that it began with, and lists no others. But it can
// fork any session, so `creto run` continues such a session as a copy.

const (
	// codexProvider is the gateway's ID under `creto run` and in managed settings. It is not "creto",
	// because Codex would merge a user's own table of that name into it, and refuse the result.
	codexProvider = "creto-run"
	// oldCodexProvider is its ID in the managed file of release 0.8, and in the sessions under that file.
	oldCodexProvider = "creto"

	codexSessions = "sessions/*/*/*/rollout-*.jsonl"
	// maxSessionHeader leaves room for the instructions that a session's first line includes.
	maxSessionHeader = 256 << 10
)

// codexSession is the first line of a stored session.
type codexSession struct {
	ID         string `json:"id"`
	ForkedFrom string `json:"forked_from_id"`
	Dir        string `json:"cwd"`
	Provider   string `json:"model_provider"`
	Source     any    `json:"source"` // an object for a sub-agent

	changed time.Time
}

func (c *Command) codexHome() string {
	return cmp.Or(c.Env["CODEX_HOME"], filepath.Join(c.Env["HOME"], ".codex"))
}

// readCodexSessions returns the people's own sessions, the last changed first.
func readCodexSessions(home string) (sessions []codexSession) {
	for _, path := range glob(filepath.Join(globEscaper.Replace(home), codexSessions)) {
		var header struct{ Payload codexSession }
		line, _, _ := bytes.Cut(readStart(path, maxSessionHeader), []byte("\n"))
		info, err := os.Stat(path)
		if err != nil || json.Unmarshal(line, &header) != nil {
			continue // Codex explains why it cannot resume that one
		}
		if _, byPerson := header.Payload.Source.(string); byPerson {
			header.Payload.changed = info.ModTime()
			sessions = append(sessions, header.Payload)
		}
	}
	slices.SortFunc(sessions, func(a, b codexSession) int { return b.changed.Compare(a.changed) })
	return sessions
}

// isGateway reports whether any of some providers is the gateway.
func isGateway(providers ...string) bool {
	return slices.Contains(providers, codexProvider) || slices.Contains(providers, oldCodexProvider)
}

// canResume reports whether Codex will have the session's provider.
func (c *Command) canResume(s codexSession) bool {
	if c.ownLogin {
		return !isGateway(s.Provider)
	}
	return s.Provider == codexProviderUnder(codexManagedFile)
}

// codexProviderUnder returns the gateway's ID if Codex has a managed file, which overrides `creto run`.
func codexProviderUnder(managedFile string) string {
	text, _ := textfile.Read(managedFile, maxClaudeSettings) // Codex cannot use an unreadable file either
	if bytes.HasSuffix(selectsGateway().Find(text), []byte(`"`+oldCodexProvider+`"`)) {
		return oldCodexProvider
	}
	return codexProvider
}

// continueCodexSession changes `resume` to `fork` for a session that Codex would refuse or pass over.
func (c *Command) continueCodexSession() {
	start, end := c.options("codex")
	at := start + slices.Index(c.Args[start:end], "resume")
	if at < start {
		return
	}
	sessions := readCodexSessions(c.codexHome())
	options := c.Args[start:end]
	named := slices.IndexFunc(sessions, func(s codexSession) bool { return slices.Contains(c.Args[at:], s.ID) })
	if named >= 0 {
		c.continueFrom(at, sessions[named], sessions)
		return
	}
	listed := c.listedSessions(sessions, c.Args[start:at], options)
	other := slices.IndexFunc(listed, func(s codexSession) bool { return !c.canResume(s) })
	switch {
	case other == 0 && slices.Contains(options, "--last"):
		c.Args[start+slices.Index(options, "--last")] = listed[0].ID
		c.continueFrom(at, listed[0], sessions)
	case other >= 0 && !slices.Contains(options, "--last"):
		c.Warnings = append(c.Warnings, fmt.Sprintf("Codex lists, and finds by name, only the sessions of its current model provider; "+
			"to continue another, pass its ID or --last: the latest here is %s", listed[other].ID))
	}
}

// listedSessions returns the sessions among which Codex would choose if they all had its provider.
func (c *Command) listedSessions(sessions []codexSession, before, options []string) []codexSession {
	dir, _ := c.sessionDir() // without one, only --all matches
	resolved, _ := filepath.EvalSymlinks(dir)
	withExec := slices.Contains(before, "exec") || slices.Contains(before, "e") || slices.Contains(options, "--include-non-interactive")
	return slices.DeleteFunc(slices.Clone(sessions), func(s codexSession) bool {
		elsewhere := s.Dir != dir && s.Dir != resolved && !slices.Contains(options, "--all")
		return elsewhere || s.Source == "exec" && !withExec
	})
}

// continueFrom rewrites the arguments that resume a session. at is the position of the subcommand.
func (c *Command) continueFrom(at int, s codexSession, sessions []codexSession) {
	// The same command continues the copy the next time, unless the original has gone on since. A fork with
	// the same provider is the person's own.
	latest := s
	for _, later := range slices.Backward(sessions) {
		if later.ForkedFrom == latest.ID && later.changed.After(latest.changed) && later.Provider != latest.Provider && isGateway(later.Provider, latest.Provider) {
			latest = later
		}
	}
	subcommand, note := "fork", "a copy with a new ID"
	switch {
	case c.canResume(latest) && latest.ID == s.ID:
		return
	case c.canResume(latest):
		subcommand, note = "resume", "its copy "+latest.ID
	}
	args := slices.DeleteFunc(slices.Clone(c.Args[at:]), func(arg string) bool {
		return arg == s.ID || arg == "--all" || arg == "--include-non-interactive"
	})
	c.Args = slices.Concat(c.Args[:at], []string{subcommand, latest.ID}, args[1:])
	c.Warnings = append(c.Warnings, fmt.Sprintf("Codex cannot change a session's model provider, so session %s of %q continues as %s", s.ID, s.Provider, note))
}
