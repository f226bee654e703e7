// Package cursor stores how far a forwarder has delivered a log.
package cursor

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/textfile"
)

const maxSize = 4096

// Types of destinations.
const (
	File   = "file"
	Kafka  = "kafka"
	Syslog = "syslog"
)

// Mark identifies a delivered event. If the log has another entry at its index, the cluster was
// restored from an older backup, and resuming would skip the entries that replaced the lost ones.
type Mark struct {
	Index uint64 `json:"index"`
	UID   string `json:"uid"`
}

// Cursor is the stored position of one forwarder. It names its log and the type of its
// destination, because a position from another stream would skip events.
type Cursor struct {
	Log         string `json:"log"`
	Destination string `json:"destination"`
	Next        uint64 `json:"next"`             // index of the first entry that may be undelivered
	Offset      int64  `json:"offset,omitempty"` // size of the output file before that entry
	Last        Mark   `json:"last,omitzero"`

	path   string
	stored bool
	lock   *flock.Flock
}

// Open locks and reads a cursor file, which need not exist.
func Open(path, log, destination string) (_ *Cursor, err error) {
	c := &Cursor{Log: log, Destination: destination, path: path, lock: flock.New(path + ".lock")}
	if locked, err := c.lock.TryLock(); err != nil {
		return nil, fmt.Errorf("lock cursor: %w", err)
	} else if !locked {
		return nil, fmt.Errorf("cursor %s is in use by another forwarder; stop it or use another cursor", path)
	}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	text, err := textfile.Read(path, maxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	} else if err != nil {
		return nil, fmt.Errorf("read cursor: %w", err)
	}
	var stored Cursor
	if destination == Kafka && json.Unmarshal(text, &stored.Next) == nil { // as release 0.8 stored it
		c.Next = stored.Next
		return c, nil
	}
	if json.Unmarshal(text, &stored) != nil || stored.Log == "" || stored.Offset < 0 {
		return nil, fmt.Errorf("%s is not the cursor of this forwarder; use another cursor file", path)
	}
	if stored.Log != c.Log || stored.Destination != c.Destination {
		return nil, fmt.Errorf("cursor %s belongs to log %q and destination %q; use another cursor file", path, stored.Log, stored.Destination)
	}
	c.Next, c.Offset, c.Last, c.stored = stored.Next, stored.Offset, stored.Last, true
	return c, nil
}

// Stored reports whether the file exists.
func (c *Cursor) Stored() bool { return c.stored }

// Advance moves the cursor past an event.
func (c *Cursor) Advance(last Mark) { c.Next, c.Last = last.Index+1, last }

// Delivered returns the last delivered event, unless an operator has moved Next back to it or before.
func (c *Cursor) Delivered() (Mark, bool) { return c.Last, c.Last.UID != "" && c.Last.Index < c.Next }

// Save writes the file.
func (c *Cursor) Save() error {
	text, err := json.Marshal(c)
	if err == nil {
		err = durable.Replace(c.path, append(text, '\n'), durable.Private)
	}
	if err != nil {
		return fmt.Errorf("write cursor: %w", err)
	}
	c.stored = true
	return nil
}

// Close releases the lock.
func (c *Cursor) Close() { _ = c.lock.Unlock() } // the lock also ends with the process
