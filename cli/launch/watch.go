package launch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/gap"
)

// A client can ignore hooks without a word. So the settings that install the hook also have one for the
// start of a session, which writes to a file of this run. If the client stores a model's answer while that
// file is empty, it is running without the hook.

const (
	startEvent    = "SessionStart"
	startVariable = "CRETO_START_FILE"

	watchInterval = 250 * time.Millisecond
	maxDoubts     = 4
	// maxTranscript is how much of a transcript is searched for its first answer.
	maxTranscript = 4 << 20
)

// startHandler needs only the shell, so it works with any release of creto. It prints nothing, because
// the client would give that to the model.
var startHandler = handler{
	Type: "command", Timeout: 60, OnFailure: "continue",
	Command: `{ echo >>"${` + startVariable + `:-/dev/null}"; } 2>/dev/null || true`,
}

func isStartHook(command string) bool { return strings.Contains(command, startVariable) }

// ErrHookMissing means that the client ran without the hook, and was ended if it had not ended by itself.
var ErrHookMissing = errors.New("the session had no working hook")

// transcripts describes the files in which a client stores its sessions.
type transcripts struct {
	home    func(*Command) string
	pattern string // of the files, below home
	answer  string // a regular expression for a model's answer in such a file
	// writers returns the processes that are writing a file.
	writers func(home, path string) []int
}

// A hookWatch finds out whether a running client has the hook. It is not safe for concurrent use.
type hookWatch struct {
	// confirmed is set once the start event has come, or if none is expected.
	confirmed bool
	startFile string

	transcripts
	homeDir string
	answer  regexp.Regexp
	dirs    [][]byte        // the session's directory in JSON, with and without symbolic links
	others  map[string]bool // transcripts of earlier sessions, and of other processes
	own     map[string]int  // the other transcripts, with the length of the history that they were forked with
	doubts  map[string]int  // how often a transcript was found without a writer here

	recheck       func(context.Context) error
	settingsFiles func() []string
	settings      [sha256.Size]byte // digest of settingsFiles at the last check
}

// watchHook prepares the check of the hook that was installed.
func (c *Command) watchHook(client string, t transcripts) {
	w := &hookWatch{recheck: c.recheck, settingsFiles: c.settingsFiles}
	w.settings = w.digestSettings()
	c.watch = w
	err := fmt.Errorf("the managed settings have no hook for %s; ask your administrator to install the current output of `creto hook settings %s`", startEvent, client)
	if c.sendsStart {
		err = w.expectStart(c, t)
	}
	if err != nil {
		w.confirmed = true
		c.Warnings = append(c.Warnings, fmt.Sprintf("hook unconfirmed: %v", err))
		c.Gaps = append(c.Gaps, gap.HookUnconfirmed)
	}
}

func (w *hookWatch) expectStart(c *Command, t transcripts) error {
	dir, err := c.sessionDir()
	if err != nil {
		return err
	}
	resolved, _ := filepath.EvalSymlinks(dir) // the client then fails to start there
	for _, path := range []string{dir, resolved} {
		w.dirs = append(w.dirs, []byte(`"cwd":`+tomlString(path)))
	}
	f, err := os.CreateTemp("", "creto-start-")
	if err != nil {
		return err
	}
	w.startFile = f.Name()
	c.Env[startVariable] = w.startFile
	w.transcripts, w.homeDir = t, t.home(c)
	w.answer = regexp.MustCompile(t.answer)
	w.others = map[string]bool{}
	w.own = map[string]int{}
	w.doubts = map[string]int{}
	for _, path := range w.list() {
		w.others[path] = true
	}
	return f.Close()
}

func (w *hookWatch) list() []string {
	return glob(filepath.Join(globEscaper.Replace(w.homeDir), w.pattern))
}

var globEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// sessionDir returns the directory in which the client starts its session.
func (c *Command) sessionDir() (string, error) {
	return filepath.Abs(cmp.Or(flagValues(c.Args[1:], "--cd", "-C")...))
}

// wait returns once the client is known to lack the hook, or with nil when ctx ends.
func (w *hookWatch) wait(ctx context.Context) error {
	for ctxtime.Sleep(ctx, watchInterval) == nil {
		if err := w.checkStart(w.isWrittenHere); err != nil {
			return err
		}
		if err := w.checkSettings(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkStart looks for a new transcript of this session that has an answer, but no start event. A session
// that is resumed keeps its transcript, so it is not found.
func (w *hookWatch) checkStart(isOwn func(path string) bool) error {
	if w.confirmed {
		return nil
	}
	for _, path := range w.list() {
		if _, seen := w.own[path]; seen || w.others[path] {
			continue
		}
		if text := readStart(path, maxTranscript); !isOwn(path) {
			// A client that is ending no longer writes its transcript, so this is not final at once.
			w.doubts[path]++
			w.others[path] = w.doubts[path] > maxDoubts
		} else if isFork().Match(text) {
			w.own[path] = len(text)
		} else {
			w.own[path] = 0
		}
	}
	answered := false
	for path, copied := range w.own {
		text := readStart(path, maxTranscript)
		answered = answered || w.answer().Match(text[min(copied, len(text)):])
	}
	// This is read second, because the event precedes the answer. A file that was deleted shows nothing.
	info, err := os.Stat(w.startFile)
	if w.confirmed = err != nil || info.Size() > 0; w.confirmed || !answered {
		return nil
	}
	return fmt.Errorf("%w: the model has answered, but the client sent no %s event; its settings or its version may turn hooks off", ErrHookMissing, startEvent)
}

var isFork = regexp.MustCompile(`"forked_from_id":"|"forkedFrom":`)

func (w *hookWatch) isWrittenHere(path string) bool {
	return slices.ContainsFunc(w.writers(w.homeDir, path), isDescendant)
}

// isInDirectory replaces isWrittenHere for the last moments of a client that has ended.
func (w *hookWatch) isInDirectory(path string) bool {
	text := readStart(path, maxTranscript)
	return slices.ContainsFunc(w.dirs, func(dir []byte) bool { return bytes.Contains(text, dir) })
}

// checkSettings asks the client again if its managed settings have changed.
func (w *hookWatch) checkSettings(ctx context.Context) error {
	digest := w.digestSettings()
	if digest == w.settings {
		return nil
	}
	w.settings = digest
	// A session that ends in the meantime may have run a tool without the hook, so the check goes on.
	if err := w.recheck(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("%w: %w", ErrHookMissing, err)
	}
	return nil
}

func (w *hookWatch) digestSettings() [sha256.Size]byte {
	var all []byte
	if w.settingsFiles != nil {
		for _, path := range w.settingsFiles() {
			all = append(all, readStart(path, maxClaudeSettings)...)
		}
	}
	return sha256.Sum256(all)
}

// readStart returns up to n bytes of a file, or nil if it cannot be read.
func readStart(path string, n int64) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, n)) // a part is enough
	return data
}
