package launch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/internal/lib/textfile"
	"github.com/creto-systems/creto/internal/oversight/gap"
)

// A client can ignore hooks without a word. So the settings that install the hook also have one for the
// start of a session, which appends a line to startsFile. If the client stores a model's answer before
// that line exists, it is running without the hook.

const (
	startEvent = "SessionStart"
	// runVariable identifies one `creto run`.
	runVariable = "CRETO_RUN"
	// startsFile is below the home directory. Each line has a run, if there is one, and its session.
	startsFile    = ".cache/creto/sessions"
	maxStartsSize = 1 << 20

	watchInterval = 250 * time.Millisecond
	// maxTranscript is how much of a transcript is searched for its first answer.
	maxTranscript = 4 << 20
)

// startHandler needs only the shell, so it works with any release of creto. It prints nothing, because
// the client would give that to the model.
var startHandler = handler{
	Type: "command", Timeout: 60, OnFailure: "continue",
	Command: `{ echo "$` + runVariable + `" $(grep -o '"session_id": *"[^"]*"') >>"$HOME/` + startsFile + `"; } 2>/dev/null || true`,
}

func isStartHook(command string) bool {
	return strings.Contains(command, runVariable) && strings.Contains(command, startsFile)
}

// ErrHookMissing means that the client ran without the hook, and was ended if it had not ended by itself.
var ErrHookMissing = errors.New("the session had no working hook")

// transcripts describes the files in which a client stores its sessions.
type transcripts struct {
	home    func(*Command) string
	pattern string // of the files, below home
	answer  string // a regular expression for a model's answer in such a file
}

// A hookWatch finds out whether a running client has the hook. It is not safe for concurrent use.
type hookWatch struct {
	// confirmed is set once the start event has come, or if none is expected.
	confirmed bool
	run       string
	starts    string // path of startsFile
	pattern   string // of transcripts
	answer    regexp.Regexp
	dirs      [][]byte        // the session's directory in JSON, with and without symbolic links
	others    map[string]bool // transcripts that are not this session's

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
	if !filepath.IsAbs(c.Env["HOME"]) {
		return errors.New("HOME is not set")
	}
	w.starts = filepath.Join(c.Env["HOME"], startsFile)
	if err := prepareStartsFile(w.starts); err != nil {
		return err
	}
	dir, err := c.sessionDir()
	if err != nil {
		return err
	}
	resolved, _ := filepath.EvalSymlinks(dir) // the client then fails to start there
	for _, path := range []string{dir, resolved} {
		w.dirs = append(w.dirs, []byte(`"cwd":`+tomlString(path)))
	}
	w.run = rand.Text()
	c.Env[runVariable] = w.run
	w.pattern = filepath.Join(globEscaper.Replace(t.home(c)), t.pattern)
	w.answer = regexp.MustCompile(t.answer)
	w.others = map[string]bool{}
	for _, path := range glob(w.pattern) {
		w.others[path] = true
	}
	return nil
}

var globEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// prepareStartsFile checks that the hook can write the file, and keeps it small.
func prepareStartsFile(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	flags := os.O_WRONLY | os.O_CREATE
	if info, err := os.Stat(path); err == nil && info.Size() > maxStartsSize {
		flags |= os.O_TRUNC
	}
	f, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// sessionDir returns the directory in which the client starts its session.
func (c *Command) sessionDir() (string, error) {
	return filepath.Abs(cmp.Or(flagValues(c.Args[1:], "--cd", "-C")...))
}

// wait returns once the client is known to lack the hook, or with nil when ctx ends.
func (w *hookWatch) wait(ctx context.Context) error {
	for ctxtime.Sleep(ctx, watchInterval) == nil {
		if err := w.checkStart(); err != nil {
			return err
		}
		if err := w.checkSettings(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkStart looks for a new session in this directory that has an answer, but no start event. A
// session that is resumed keeps its transcript, so it is not found.
func (w *hookWatch) checkStart() error {
	if w.confirmed {
		return nil
	}
	var answered []string
	for _, path := range glob(w.pattern) {
		if !w.others[path] && w.hasAnswer(path) {
			answered = append(answered, path)
		}
	}
	// This is read second, because the event precedes the answer.
	starts, err := textfile.Read(w.starts, 16*maxStartsSize)
	if w.confirmed = bytes.Contains(starts, []byte(w.run)); w.confirmed || err != nil {
		return nil // a file that was deleted shows nothing
	}
	for _, path := range answered {
		w.others[path] = true
		if id := sessionID.FindString(strings.TrimPrefix(path, filepath.Dir(filepath.Dir(path)))); id == "" || !bytes.Contains(starts, []byte(id)) {
			return fmt.Errorf("%w: the model has answered, but the client sent no %s event; its settings or its version may turn hooks off", ErrHookMissing, startEvent)
		}
	}
	return nil
}

var sessionID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// hasAnswer also notes a transcript that belongs to another directory.
func (w *hookWatch) hasAnswer(path string) bool {
	text := readStart(path, maxTranscript)
	if !w.answer().Match(text) {
		return false
	}
	inDir := slices.ContainsFunc(w.dirs, func(dir []byte) bool { return bytes.Contains(text, dir) })
	w.others[path] = !inDir
	return inDir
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
