package transfer

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/ledger"
)

// SwitchConfig configures Switch.
type SwitchConfig struct {
	// DataDir is the node's directory. Its store and its log are not open. The transfer directory is Dir.
	DataDir, Dir string
	// LogEnd is the last entry in the node's log.
	LogEnd func() (uint64, error)
	// PrepareLog makes in dir, which does not exist, the log that goes with the state, with the node's term and vote.
	PrepareLog func(dir string, info ledger.CheckpointInfo) error
	// Taken is told, before anything of the old state is deleted, that the node now has this state; if it is told twice, the second time must change nothing.
	Taken  func(m *Manifest) error
	Logger *slog.Logger
	// Stage is called as each stage ends, for tests that end the process there; optional.
	Stage func(stage string) error
}

// doneDir is what is left of a transfer that is complete.
const doneSuffix = ".done"

// Switch puts state that a Fetcher has received in the place of the node's own, and a log without entries in the place of its log.
// It is called at every start; if nothing is to be done it does nothing. The decision is one file, "switch": a crash before it has
// its name leaves the old state and log, whatever else lies in the transfer directory, a crash after it is completed by the next
// call. Received state that is not whole any more is given up as long as there is no decision: the node's own is untouched. It returns
// whether the node has other state than before.
func Switch(cfg SwitchConfig) (switched bool, err error) {
	switched, err = cfg.run()
	if err != nil {
		return switched, fmt.Errorf("switch to received state: %w", err)
	}
	return switched, nil
}

func (c *SwitchConfig) stage(name string) error {
	if c.Stage == nil {
		return nil
	}
	return c.Stage(name)
}

func (c *SwitchConfig) path(name string) string { return filepath.Join(c.Dir, name) }

func (c *SwitchConfig) run() (bool, error) {
	if err := os.RemoveAll(c.Dir + doneSuffix); err != nil {
		return false, err
	}
	verified, err := exists(c.path(verifiedFile))
	if err != nil || !verified {
		return false, err // what is under way is gone on with
	}
	decided, err := exists(c.path(switchFile))
	if err != nil {
		return false, err
	}
	m, err := readManifest(c.path(verifiedFile))
	if err != nil {
		if decided {
			return false, err
		}
		return false, c.rotten(err)
	}
	if !decided {
		if ok, err := c.decide(m); err != nil || !ok {
			return false, err
		}
	}
	for _, name := range []string{stateDir, logDir} {
		if err := c.replace(name); err != nil {
			return false, err
		}
	}
	if err := c.Taken(m); err != nil {
		return false, err
	}
	if err := c.stage("taken"); err != nil {
		return true, err
	}
	if err := move(c.Dir, c.Dir+doneSuffix); err != nil {
		return true, err
	}
	if err := c.stage("done"); err != nil {
		return true, err
	}
	c.Logger.Info("state of another node has taken the place of this node's", "index", m.Index, "term", m.Term, "epoch", m.Epoch)
	return true, os.RemoveAll(c.Dir + doneSuffix)
}

func readManifest(path string) (*Manifest, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, MaxManifestV2+1))
	if err != nil {
		return nil, err
	}
	return DecodeManifest(b)
}

// decide prepares the log and writes the file from which there is no way back, or gives up state that the node's log has overtaken.
func (c *SwitchConfig) decide(m *Manifest) (bool, error) {
	end, err := c.LogEnd()
	if err != nil {
		return false, err
	}
	if end > m.Index {
		c.Logger.Info("received state is not needed any more", "index", m.Index, "log", end)
		return false, c.giveUp()
	}
	info, err := ledger.ReadCheckpoint(c.path(stateDir), nil)
	if err == nil {
		err = m.matches(info)
	}
	if err != nil {
		return false, c.rotten(err)
	}
	for _, name := range []string{logDir, "old-" + stateDir, "old-" + logDir} {
		if err := os.RemoveAll(c.path(name)); err != nil {
			return false, err
		}
	}
	if err := c.PrepareLog(c.path(logDir), info); err != nil {
		return false, err
	}
	if err := syncDir(c.Dir); err != nil {
		return false, err
	}
	if err := c.stage("log"); err != nil {
		return false, err
	}
	if err := writeFile(c.path(switchFile), nil); err != nil {
		return false, err
	}
	return true, c.stage("decided")
}

// rotten gives up state that was whole when it was received and is not what it was.
func (c *SwitchConfig) rotten(err error) error {
	c.Logger.Error("received state cannot be read any more and is given up; the node goes on with its own", "err", err)
	return c.giveUp()
}

// giveUp deletes what was received, that it is complete first.
func (c *SwitchConfig) giveUp() error {
	if err := os.Remove(c.path(verifiedFile)); err != nil {
		return err
	}
	return errors.Join(syncDir(c.Dir), os.RemoveAll(c.path(stateDir)), os.RemoveAll(c.path(incomingDir)))
}

// replace puts one directory in the place of the node's.
func (c *SwitchConfig) replace(name string) error {
	fresh, err := exists(c.path(name))
	if err != nil || !fresh {
		return err // done before
	}
	current := filepath.Join(c.DataDir, name)
	old, err := exists(current)
	if err != nil {
		return err
	}
	if old {
		if err := move(current, c.path("old-"+name)); err != nil {
			return err
		}
	}
	if err := c.stage("away " + name); err != nil {
		return err
	}
	if err := move(c.path(name), current); err != nil {
		return err
	}
	return c.stage("in " + name)
}
