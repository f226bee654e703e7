package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

// RestoreTimeFile has the time of the restore statement, until the restored node first starts.
const RestoreTimeFile = "restore-time"

// maxRestoreLead is how far a restore may move the ledger's time ahead of a node's clock.
const maxRestoreLead = 5 * time.Second

// WriteRestoreTime records the time that a restored node's first commands have.
func (c *Config) WriteRestoreTime(t time.Time) error {
	return CreateFile(c.Path(RestoreTimeFile), []byte(t.UTC().Format(time.RFC3339Nano)), 0o600)
}

// ConfirmRestoreTime fails while a restored node's first commands are in its future. Their time is from
// the machine that prepared the restore, and the ledger's time never goes back.
func (c *Config) ConfirmRestoreTime(now time.Time) error {
	path := c.Path(RestoreTimeFile)
	text, err := ReadFile(path, 64)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	prepared, err := time.Parse(time.RFC3339Nano, string(text))
	if err != nil {
		return fmt.Errorf("%s has %q instead of a time; copy the node's directory again", path, text)
	}
	if lead := prepared.Sub(now); lead > maxRestoreLead {
		return fmt.Errorf("the restore is dated %s, which is %s ahead of this node's clock, and the ledger's time could never go back; "+
			"if this clock is wrong, correct it; otherwise start the node after that time, or correct the clock of the machine that ran the restore, "+
			"empty the hosts and restore again", prepared.Format(time.RFC3339), lead.Round(time.Second))
	}
	return os.Remove(path)
}
