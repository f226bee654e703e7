package server

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// grown writes until something new is published, and returns the size of it.
func (c *cluster) grown(node int, keys byte) uint64 {
	c.t.Helper()
	s := c.Servers()[node]
	before := s.publisher.Published().Size
	c.submit(c.dial(node, c.ReadToken, false), c.AuthorityKey, registers(c, nhi.ID{3, keys}))
	eventually(c.t, "publication", func() bool { return s.publisher.Published().Size > before })
	return s.publisher.Published().Size
}

// markOf is the largest tree that a stopped node has ever signed.
func markOf(t *testing.T, dir string) publish.Height {
	t.Helper()
	m, err := publish.OfflineMark(filepath.Join(dir, datadir.LocalDir, "publish"))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func copyTree(t *testing.T, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := copyFiles(from, to); err != nil {
		t.Fatal(err)
	}
}

// copyFiles copies the regular files below a directory, of which some may go meanwhile.
func copyFiles(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && path != from {
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		switch {
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		case d.Type().IsRegular():
			b, err := os.ReadFile(path)
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(to, rel), b, 0o600)
		}
		return nil
	})
}

// mix makes a node's directory of the parts of two.
func mix(t *testing.T, base string, parts map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "node1")
	copyTree(t, base, dir)
	for part, from := range parts {
		copyTree(t, filepath.Join(from, part), filepath.Join(dir, part))
	}
	return dir
}

// TestRecoveryRefusesALogBelowTheMark: after the quorum is lost, a node goes on only from a log that holds every head that it has ever
// signed. One that has lost its end (an old copy of the disk beside the node's own marks), or holds another history, is refused when the
// recovery is prepared and when it is finished.
func TestRecoveryRefusesALogBelowTheMark(t *testing.T) {
	lane.Volume(t)
	old, other := filepath.Join(t.TempDir(), "old"), filepath.Join(t.TempDir(), "other")
	dir := filepath.Join(t.TempDir(), "cluster")
	c := startDev(t, DevConfig{Dir: dir, Nodes: 1})
	c.grown(0, 1)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	node1 := filepath.Join(dir, "node1")
	copyTree(t, node1, old)
	c = startDev(t, DevConfig{Dir: dir, Nodes: 1})
	for i := range byte(4) {
		c.grown(0, 10+i)
	}
	admin := c.adminKeyFile()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	foreign := startDev(t, DevConfig{Dir: other, Nodes: 1})
	foreign.grown(0, 1)
	if err := foreign.Close(); err != nil {
		t.Fatal(err)
	}
	mark := markOf(t, node1)
	if before := markOf(t, old); mark.Size <= before.Size || before.Size == 0 {
		t.Fatalf("marks: got %+v after %+v, want it to have risen", mark, before)
	}
	for name, k := range map[string]struct {
		parts map[string]string
		want  string // "" = it may go on
	}{
		"as it is":                       {nil, ""},
		"an old log and state":           {map[string]string{"raft": old, datadir.StateDir: old}, "log is truncated"},
		"an old log":                     {map[string]string{"raft": old}, ""},           // the only voter continues from its state
		"an old state beside the log":    {map[string]string{datadir.StateDir: old}, ""}, // which has the rest
		"marks of another history":       {map[string]string{datadir.LocalDir: filepath.Join(other, "node1")}, "but the node signed"},
		"marks of its past, all of them": {map[string]string{"raft": old, datadir.StateDir: old, datadir.LocalDir: old}, ""},
	} {
		d := mix(t, node1, k.parts)
		s, _, err := offline.PrepareRecovery(t.Context(), d, nil, time.Now())
		switch {
		case k.want == "" && err != nil:
			t.Errorf("%s: got %v", name, err)
		case k.want != "" && (!errors.Is(err, offline.ErrLogShort) || !strings.Contains(err.Error(), k.want)):
			t.Errorf("%s: got %v, want ErrLogShort: %s", name, err, k.want)
		case k.want == "" && s.Epoch < markOf(t, d).Epoch:
			t.Errorf("%s: goes on from epoch %d, below its mark %d", name, s.Epoch, markOf(t, d).Epoch)
		}
	}
	// The admins sign what the whole log says; what is finished is the short one.
	st, _, err := offline.PrepareRecovery(t.Context(), node1, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	raw, err := st.Encode()
	if err != nil {
		t.Fatal(err)
	}
	signed := signStatement(t, admin, raw)
	short := mix(t, node1, map[string]string{"raft": old, datadir.StateDir: old})
	if err := offline.FinishRecovery(short, signed); err == nil {
		t.Error("finished on a shorter log: got no error")
	}
	if err := offline.FinishRecovery(filepath.Join(other, "node1"), signed); !errors.Is(err, ledger.ErrContinuation) {
		t.Errorf("finished on another ledger's node: got %v, want ErrContinuation", err)
	}
	if err := offline.FinishRecovery(node1, signed); err != nil {
		t.Fatal(err)
	}
	if err := offline.FinishRecovery(node1, signed); err == nil {
		t.Error("finished twice: got no error")
	}
	// The recovered node keeps its mark, and what it signs next is beyond it and of the same history.
	c = startDev(t, DevConfig{Dir: dir, Nodes: 1})
	size := c.grown(0, 20)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if got := markOf(t, node1); got.Size < size || got.Size <= mark.Size {
		t.Errorf("mark after the recovery: got %+v, want one beyond %+v", got, mark)
	}
	extends(t, node1, mark)
}

// extends wants the spine of a stopped node to have this root at this size.
func extends(t *testing.T, dir string, mark publish.Height) {
	t.Helper()
	cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	l, err := ledger.Open(offline.StateConfig(cfg))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s, err := l.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if root, err := s.RootAt(ledger.SpineSlot, mark.Size); err != nil || root != mark.Root {
		t.Errorf("spine: got root %x at size %d, %v, want %x, which was signed", root[:8], mark.Size, err, mark.Root[:8])
	}
}

// TestTlog05CopiedDiskSignsNothingBesideItsMark: the only voter is started on an old copy of its log and state, with the marks that it has
// left behind since. It signs nothing while it is below them, and stops once its log has grown past them another way.
func TestTlog05CopiedDiskSignsNothingBesideItsMark(t *testing.T) {
	lane.Integration(t)
	dir, old := filepath.Join(t.TempDir(), "cluster"), filepath.Join(t.TempDir(), "old")
	node1 := filepath.Join(dir, "node1")
	c := startDev(t, DevConfig{Dir: dir, Nodes: 1})
	c.grown(0, 1)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	copyTree(t, node1, old)
	c = startDev(t, DevConfig{Dir: dir, Nodes: 1})
	for i := range byte(3) {
		c.grown(0, 10+i)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	mark := markOf(t, node1)
	for _, part := range []string{"raft", datadir.StateDir} {
		copyTree(t, filepath.Join(old, part), filepath.Join(node1, part))
	}
	d, err := StartDev(context.WithoutCancel(t.Context()), DevConfig{Dir: dir, Nodes: 1})
	if err == nil {
		c := &cluster{d, t}
		n := d.running()[0]
		ended := func() bool {
			select {
			case <-n.done:
				return true
			default:
				return false
			}
		}
		cc := c.dial(0, c.ReadToken, false)
		round := uint16(0)
		await(t, func() bool {
			if ended() {
				return true
			}
			if got := d.of(n).publisher.Published(); got.Size > mark.Size {
				t.Fatalf("published size %d of another history than was signed up to %d", got.Size, mark.Size)
			}
			// Whether it still answers is its own affair.
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			round++
			e := registers(c, nhi.ID{4, byte(round >> 8), byte(round)})
			_, _ = cretov1.NewEventServiceClient(cc).Submit(ctx, &cretov1.SubmitRequest{
				Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(c.AuthorityKey, e)},
			})
			return false
		})
		err = d.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "this node has signed root") {
		t.Errorf("got %v, want it to stop before it signs another root", err)
	}
	if got := markOf(t, node1); got != mark {
		t.Errorf("mark: got %+v, want %+v", got, mark)
	}
}

// TestTlog05OldCopyOfOneNodeComesBack: one node of three is started on an old copy of everything it had, marks too. It hears of the rest,
// signs the same heads again, and nobody finds anything that contradicts what it has signed before.
func TestTlog05OldCopyOfOneNodeComesBack(t *testing.T) {
	lane.Integration(t)
	dir, old := filepath.Join(t.TempDir(), "cluster"), filepath.Join(t.TempDir(), "old")
	c := startDev(t, DevConfig{Dir: dir})
	c.grown(0, 1)
	back := (c.Leader() + 1) % 3
	name := filepath.Join(dir, "node"+string(rune('1'+back)))
	if err := c.StopNode(back); err != nil {
		t.Fatal(err)
	}
	copyTree(t, name, old)
	start := func() {
		t.Helper()
		if err := c.StartNode(context.WithoutCancel(t.Context()), back); err != nil {
			t.Fatal(err)
		}
	}
	start()
	through := (back + 1) % 3
	for i := range byte(3) {
		c.grown(through, 10+i)
	}
	await(t, func() bool {
		return c.Servers()[back].publisher.Published().Size >= c.Servers()[through].publisher.Published().Size
	})
	if err := c.StopNode(back); err != nil {
		t.Fatal(err)
	}
	mark := markOf(t, name)
	copyTree(t, old, name)
	start()
	c.grown(through, 20)
	want := c.Servers()[through].publisher.Published().Size
	await(t, func() bool { return c.Servers()[back].publisher.Published().Size >= want })
	for i, s := range c.Servers() {
		if e, err := s.publisher.Evidence(c.Servers()[back].ID()); i != back && (err != nil || e != nil) {
			t.Errorf("node %d: got evidence %v, %v, want none", i, e, err)
		}
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if got := markOf(t, name); got.Size <= mark.Size {
		t.Errorf("mark: got %+v, want one beyond %+v", got, mark)
	}
	extends(t, name, mark)
}
