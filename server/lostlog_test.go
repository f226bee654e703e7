package server

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
)

func TestOnlyVoterContinuesWithoutItsLog(t *testing.T) {
	for name, unsaved := range map[string]bool{"the log is gone": false, "the log is damaged, and a crash lost the end of the state": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			node := filepath.Join(dir, "node1")
			var adminKey string
			run := func(key byte) {
				c := startDev(t, DevConfig{Dir: dir, Nodes: 1})
				c.grown(0, key)
				adminKey = c.adminKeyFile()
				must(0, c.Close())
			}
			run(2)
			old := mix(t, node, nil)
			run(10)
			if unsaved {
				must(0, os.RemoveAll(filepath.Join(node, datadir.StateDir)))
				must(0, os.Rename(filepath.Join(old, datadir.StateDir), filepath.Join(node, datadir.StateDir)))
				must(0, os.WriteFile(filepath.Join(node, logEvidence), []byte("{}"), 0o600))
			} else {
				must(0, os.RemoveAll(filepath.Join(node, "raft")))
			}
			mark := markOf(t, node)

			_, err := New(*must(datadir.LoadConfig(filepath.Join(node, datadir.ConfigFile))), Options{})
			if err == nil || !strings.Contains(err.Error(), "creto recover prepare --dir "+node) {
				t.Fatalf("got %v, want an error that names the recovery", err)
			}
			statement, lost, err := offline.PrepareRecovery(t.Context(), node, nil, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			if lost == nil || lost.Unsaved != unsaved || (statement.Epoch < mark.Epoch) != unsaved || !statement.StopAgents {
				t.Fatalf("got %+v and the statement %+v, with the mark %+v", lost, statement, mark)
			}
			signed := signStatement(t, adminKey, must(statement.Encode()))
			if err := offline.FinishRecovery(node, signed); err != nil {
				t.Fatal(err)
			}
			if err := offline.FinishRecovery(node, signed); err == nil {
				t.Error("finished twice: got no error")
			}
			run(20)
			run(22)
			if got := markOf(t, node); got.Epoch <= statement.Epoch {
				t.Errorf("the node has signed epoch %d, want one after the recovery's %d", got.Epoch, statement.Epoch)
			}
		})
	}
}

func TestRecoveryRefusesToLoseWhatTheBucketHas(t *testing.T) {
	dir := t.TempDir()
	node := filepath.Join(dir, "node1")
	must(0, startDev(t, DevConfig{Dir: dir, Nodes: 1}).Close())
	config := filepath.Join(node, datadir.ConfigFile)
	must(0, os.WriteFile(config, append(must(os.ReadFile(config)), "backups: file://"+t.TempDir()+"\n"...), 0o600))
	old := mix(t, node, nil)
	c := startDev(t, DevConfig{Dir: dir, Nodes: 1})
	c.grown(0, 1)
	if _, _, err := c.Servers()[0].remoteBackups.writer.Write(t.Context()); err != nil {
		t.Fatal(err)
	}
	must(0, c.Close())

	for state, want := range map[string]error{node: nil, old: offline.ErrBackupAhead} {
		d := mix(t, node, map[string]string{datadir.StateDir: state})
		must(0, os.RemoveAll(filepath.Join(d, "raft")))
		if _, _, err := offline.PrepareRecovery(t.Context(), d, nil, time.Now()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
