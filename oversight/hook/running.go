package hook

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolcheck"
)

const (
	// runningRetention is how long a call's file is kept if the client never says how it ended.
	runningRetention = 7 * 24 * time.Hour
	// callsPerPrune is the average number of calls between two searches for such files.
	callsPerPrune = 64
)

// runningCalls has a file for each call that may run and is not yet reported, because another
// process reports it. The files contain no arguments. Losing one loses only a report.
type runningCalls struct{ dir string }

func (c runningCalls) path(e *event) string {
	return filepath.Join(c.dir, fmt.Sprintf("%x.json", sha256.Sum256(fmt.Appendf(nil, "%q %q", e.Session, e.CallID))))
}

func (c runningCalls) prepare() error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return fmt.Errorf("create the state directory: %w", err)
	}
	if rand.IntN(callsPerPrune) == 0 {
		c.prune(time.Now())
	}
	return nil
}

// prune ignores errors, because a later call tries again.
func (c runningCalls) prune(now time.Time) {
	entries, _ := os.ReadDir(c.dir)
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && len(entry.Name()) >= 2*sha256.Size+len(".json") && now.Sub(info.ModTime()) > runningRetention {
			_ = os.Remove(filepath.Join(c.dir, entry.Name()))
		}
	}
}

func (c runningCalls) add(e *event, execution toolcheck.Execution) error {
	execution.Edited = nil
	data, err := json.Marshal(execution)
	if err != nil {
		return err
	}
	return os.WriteFile(c.path(e), data, 0o600)
}

// get returns nil if the call is not running.
func (c runningCalls) get(e *event) (*toolcheck.Execution, error) {
	data, err := os.ReadFile(c.path(e))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	execution := new(toolcheck.Execution)
	if json.Unmarshal(data, execution) != nil {
		return nil, fmt.Errorf("%s is damaged", c.path(e))
	}
	return execution, nil
}

func (c runningCalls) remove(e *event) {
	_ = os.Remove(c.path(e)) // prune tries again
}

// enqueue files a running call under its tool and arguments, for a client that sends no call ID.
func (c runningCalls) enqueue(e *event) error {
	return os.Rename(c.path(e), fmt.Sprintf("%s.%d.%s", c.queue(e), time.Now().UnixNano(), e.CallID))
}

// dequeue gives e's ID to one running call that equals it. It takes the newest, because a call that the
// user declined gets no event and stays behind. Only one process can rename a file.
func (c runningCalls) dequeue(e *event) {
	queue := c.queue(e)
	entries, _ := os.ReadDir(c.dir) // get reports an unusable directory
	for _, entry := range slices.Backward(entries) {
		if path := filepath.Join(c.dir, entry.Name()); strings.HasPrefix(path, queue) && os.Rename(path, c.path(e)) == nil {
			return
		}
	}
}

func (c runningCalls) queue(e *event) string {
	arguments, _ := kind.CanonicalArguments(e.Input) // a call with invalid ones never runs
	return c.path(&event{Session: e.Session, CallID: e.copilotTool + " " + string(arguments)})
}
