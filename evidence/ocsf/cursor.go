package ocsf

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/gofrs/flock"
	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
)

const maxCursorSize = 4096

// Mark identifies a delivered event. If the log has another entry at its index, the cluster was
// restored from an older backup, and resuming would skip the entries that replaced the lost ones.
type Mark struct {
	Index uint64 `json:"index"`
	UID   string `json:"uid"`
}

// cursor is the stored position of one forwarder. It names its log and the type of its
// destination, because a position from another stream would skip events.
type cursor struct {
	Log         string `json:"log"`
	Destination string `json:"destination"`
	Next        uint64 `json:"next"`             // index of the first entry that may be undelivered
	Offset      int64  `json:"offset,omitempty"` // size of the output file before that entry
	Last        Mark   `json:"last,omitzero"`

	path   string
	stored bool
	lock   *flock.Flock
}

// openCursor locks and reads a cursor file, which need not exist.
func openCursor(path string, tenant nhi.ID, destination string) (_ *cursor, err error) {
	c := &cursor{Log: logName(tenant), Destination: destination, path: path, lock: flock.New(path + ".lock")}
	if locked, err := c.lock.TryLock(); err != nil {
		return nil, fmt.Errorf("lock cursor: %w", err)
	} else if !locked {
		return nil, fmt.Errorf("cursor %s is in use by another forwarder; stop it or use another cursor", path)
	}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	text, err := textfile.Read(path, maxCursorSize)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	} else if err != nil {
		return nil, fmt.Errorf("read cursor: %w", err)
	}
	var stored cursor
	if json.Unmarshal(text, &stored) != nil || stored.Log == "" || stored.Offset < 0 {
		return nil, fmt.Errorf("%s is not the cursor of a file or syslog forwarder; use another cursor file", path)
	}
	if stored.Log != c.Log || stored.Destination != c.Destination {
		return nil, fmt.Errorf("cursor %s belongs to log %q and destination %q; use another cursor file", path, stored.Log, stored.Destination)
	}
	c.Next, c.Offset, c.Last, c.stored = stored.Next, stored.Offset, stored.Last, true
	return c, nil
}

func (c *cursor) advance(last Mark) { c.Next, c.Last = last.Index+1, last }

// mark returns the last delivered event, unless an operator has moved Next back to it or before.
func (c *cursor) mark() (Mark, bool) { return c.Last, c.Last.UID != "" && c.Last.Index < c.Next }

func (c *cursor) save() error {
	text, err := json.Marshal(c)
	if err == nil {
		err = maybe.WriteFile(c.path, append(text, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write cursor: %w", err)
	}
	c.stored = true
	return nil
}

func (c *cursor) close() { _ = c.lock.Unlock() } // the lock also ends with the process
