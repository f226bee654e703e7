package datadir

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/nhi/spiffe"
)

// A restored node must find the new CA after its directory has moved to another machine.
func TestRestoredNodeHasTheCA(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := InitConfig{Dir: t.TempDir(), CAOnNodes: true, Nodes: []InitNode{{Peer: "127.0.0.1:1", GRPC: "127.0.0.1:2"}}}
	first, err := Init(c)
	must(err)
	genesis, err := first.Genesis.Encode()
	must(err)
	c.Dir = t.TempDir()
	restored, err := InitAgain(c, genesis, make([]byte, 32))
	must(err)
	moved := filepath.Join(t.TempDir(), "node")
	must(os.Rename(restored.NodeDirs[0], moved))
	must(os.RemoveAll(restored.CADir))

	cfg, err := LoadConfig(filepath.Join(moved, ConfigFile))
	must(err)
	ca, err := spiffe.LoadCA(cfg.Path(cfg.CADir), rand.Reader)
	must(err)
	bundle, err := spiffe.LoadBundle(restored.AdminSVID[0].Bundle)
	if must(err); !bundle.Has(ca.Certificate()) || !cfg.Certificates.ShareCA {
		t.Error("the node does not hold and share the restored cluster's CA")
	}
}
