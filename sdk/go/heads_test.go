package creto

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// spine serves the heads of a test ledger, as far as it pretends to have come.
type spine struct {
	cretov1.UnimplementedLedgerServiceServer

	mu        sync.Mutex
	ledger    *verifytest.Ledger
	published int   // size of the checkpoint that is shown; 0: none
	holds     int   // size of the tree that is proved from
	down      error // of GetConsistency
}

func (s *spine) show(l *verifytest.Ledger, published, holds int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ledger, s.published, s.holds = l, published, holds
}

func (s *spine) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = err
}

func (s *spine) GetHeads(context.Context, *cretov1.GetHeadsRequest) (*cretov1.GetHeadsResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.published == 0 {
		return &cretov1.GetHeadsResponse{}, nil
	}
	n, err := s.ledger.CheckpointAt(s.published, len(s.ledger.Nodes))
	if err != nil {
		return nil, err
	}
	return &cretov1.GetHeadsResponse{SpineCheckpoint: n.Marshal(), SpineSize: uint64(s.holds)}, nil
}

func (s *spine) GetConsistency(_ context.Context, r *cretov1.GetConsistencyRequest) (*cretov1.GetConsistencyResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down != nil {
		return nil, s.down
	}
	from, to := int(r.GetFromSize()), int(r.GetToSize())
	if to > s.holds {
		return nil, status.Error(codes.OutOfRange, "the log has not come so far")
	}
	p, err := s.ledger.Consistency(from, to)
	if err != nil {
		return nil, err
	}
	resp := &cretov1.GetConsistencyResponse{}
	for _, note := range []struct {
		raw  []byte
		root *[]byte
	}{{p.From, &resp.FromRoot}, {p.To, &resp.ToRoot}} {
		h, _, err := parseHead(note.raw)
		if err != nil {
			return nil, err
		}
		*note.root = h.Root[:]
	}
	for _, h := range p.Path {
		resp.Hashes = append(resp.Hashes, h[:])
	}
	return resp, nil
}

// sealed is a ledger of so many epochs; one that lies has another epoch 3 and goes on from it.
func sealed(t testing.TB, epochs int, lies bool) *verifytest.Ledger {
	t.Helper()
	return sealedBy(t, "heads", epochs, lies)
}

// sealedBy is sealed with the keys of a name.
func sealedBy(t testing.TB, name string, epochs int, lies bool) *verifytest.Ledger {
	t.Helper()
	l, err := verifytest.New(name, 3)
	if err != nil {
		t.Fatal(err)
	}
	for i := range epochs {
		if err := l.Seal(); err != nil {
			t.Fatal(err)
		}
		if lies && i == 2 {
			leaf := l.Epochs[i].Leaf
			leaf.StateHash[0] ^= 1
			if l.Epochs[i].Spine, err = leaf.Encode(); err != nil {
				t.Fatal(err)
			}
		}
	}
	return l
}

// run is one run of a client with its own store object and connection.
type run struct {
	t     *testing.T
	spine *spine
	ca    *spiffe.CA
	addr  string
	dir   string
	trust *verify.Trust
}

func newRun(t *testing.T) *run {
	t.Helper()
	r := &run{t: t, spine: &spine{}, ca: newCA(t), dir: filepath.Join(t.TempDir(), "heads")}
	r.addr = startNode(t, r.ca, spiffe.RoleNode, func(s *grpc.Server) { cretov1.RegisterLedgerServiceServer(s, r.spine) })
	var err error
	if r.trust, err = verify.ParseTrust(sealed(t, 0, false).Trust()); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *run) check() (Head, error) {
	r.t.Helper()
	s, err := OpenHeads(r.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	return dial(r.t, r.ca, Options{Addrs: []string{r.addr}, Attempts: 1}).CheckHead(r.t.Context(), s, r.trust)
}

func (r *run) remembers(size uint64) {
	r.t.Helper()
	h, err := r.check()
	if err != nil || h.Size != size {
		r.t.Fatalf("got size %d, %v, want %d", h.Size, err, size)
	}
}

// fault checks that a run ends in a fault, twice alike, that what is remembered stays, and that the evidence holds for this verifier and
// for the one in Python.
func (r *run) fault(want HeadFault, exit int) {
	r.t.Helper()
	s, err := OpenHeads(r.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	before, err := s.Head(r.trust.LedgerID)
	if err != nil {
		r.t.Fatal(err)
	}
	var file string
	for range 2 {
		_, err := r.check()
		e, ok := errors.AsType[*HeadError](err)
		if !ok || e.Fault != want || e.Hint() == "" || string(e.Remembered) != string(before) || (file != "" && e.File != file) {
			r.t.Fatalf("got %v, want it %s", err, want)
		}
		file = e.File
	}
	if after, err := s.Head(r.trust.LedgerID); err != nil || string(after) != string(before) {
		r.t.Errorf("the remembered head changed: %v", err)
	}
	raw, err := os.Open(file)
	if err != nil {
		r.t.Fatal(err)
	}
	defer raw.Close()
	got := 0
	_, err = verify.VerifyAny(raw, r.trust, verify.Options{})
	if f, ok := errors.AsType[*verify.Failure](err); ok {
		got = f.ExitCode
	}
	if got != exit {
		r.t.Errorf("verification of the evidence: got exit code %d, want %d", got, exit)
	}
	verifyInPython(r.t, file, sealed(r.t, 0, false).Trust(), exit)
}

// verifyInPython checks the exit code of sdk/python for a file. It uses a subtest, so that the
// caller continues without Python.
func verifyInPython(t *testing.T, file string, trust []byte, want int) {
	t.Helper()
	t.Run("python", func(t *testing.T) {
		if got := pythonExitCode(t, file, trust); got != want {
			t.Errorf("%s: got exit code %d, want %d", file, got, want)
		}
	})
}

func pythonExitCode(t *testing.T, file string, trust []byte) int {
	t.Helper()
	python := lane.Python(t)
	path := filepath.Join(t.TempDir(), "trust.txt")
	if err := os.WriteFile(path, trust, 0o600); err != nil {
		t.Fatal(err)
	}
	module, err := filepath.Abs(filepath.Join("..", "python"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), python, "-m", "creto_verify", file, "--trust", path)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+module)
	out, err := cmd.CombinedOutput()
	if _, ok := errors.AsType[*exec.ExitError](err); err != nil && !ok {
		t.Fatalf("%v\n%s", err, out)
	}
	return cmd.ProcessState.ExitCode()
}

// TestHeadsBetweenRuns shows that a client which starts again notices a cluster that was rolled back or forked meanwhile, keeps evidence,
// and goes on with one that has only grown, or whose published head lags.
func TestHeadsBetweenRuns(t *testing.T) {
	lane.Reads(t, "sdk/python")
	honest, liar := sealed(t, 6, false), sealed(t, 6, true)
	r := newRun(t)
	r.spine.show(honest, 0, 1)
	r.remembers(0)
	r.spine.show(honest, 2, 2)
	r.remembers(2)
	r.spine.show(honest, 4, 4)
	r.remembers(4)
	r.remembers(4)
	r.spine.show(honest, 3, 5) // another node, whose published head is behind
	r.remembers(4)
	r.spine.show(honest, 0, 5) // or that has published nothing since it started
	r.remembers(4)

	r.spine.show(honest, 3, 3)
	r.fault(HeadRolledBack, 0)
	r.spine.show(honest, 0, 3)
	r.fault(HeadRolledBack, 0)
	r.spine.show(liar, 2, 3) // rolled back to before the fork
	r.fault(HeadRolledBack, 0)
	r.spine.show(liar, 4, 4) // and gone on another way
	r.fault(HeadForked, verify.ExitConsistency)
	r.spine.show(liar, 3, 4) // of its size 4 there is no signed head to hold against the one that is remembered
	r.fault(HeadRolledBack, 0)
	r.spine.show(liar, 6, 6)
	r.fault(HeadForked, verify.ExitConsistency)

	r.spine.show(honest, 6, 6) // what is remembered was not touched
	r.remembers(6)
	r.spine.show(honest, 5, 6)
	r.spine.fail(status.Error(codes.Unavailable, "no leader"))
	if _, err := r.check(); !errors.Is(err, ErrHeadNotCompared) || errors.As(err, new(*HeadError)) {
		t.Errorf("a cluster that cannot be asked: got %v, want an error that accuses nobody", err)
	}
	for _, code := range []codes.Code{codes.PermissionDenied, codes.Unauthenticated, codes.Unimplemented, codes.Internal} {
		r.spine.fail(status.Error(code, "no"))
		r.fault(HeadRolledBack, 0) // it has just shown a head to the same caller
	}
}

// TestHeadUnderAnotherLogKey shows that another history under another log key, which is evidence against nobody, is an error of its own, at
// smaller, equal and larger sizes.
func TestHeadUnderAnotherLogKey(t *testing.T) {
	other := sealedBy(t, "other", 6, true)
	r := newRun(t)
	r.spine.show(sealed(t, 4, false), 4, 4)
	r.remembers(4)
	for _, size := range []int{3, 4, 6} {
		for _, holds := range []int{size, max(size, 4)} { // with a proof of some kind and without one
			r.spine.show(other, size, holds)
			if _, err := r.check(); !errors.Is(err, ErrHeadUnsigned) || errors.Is(err, ErrHeadNotCompared) || errors.As(err, new(*HeadError)) {
				t.Errorf("size %d: got %v, want %v", size, err, ErrHeadUnsigned)
			}
		}
	}
}

// TestDamagedHead shows that a damaged file of the remembered head is an error that names it, and neither passed over nor an accusation.
func TestDamagedHead(t *testing.T) {
	r := newRun(t)
	r.spine.show(sealed(t, 4, false), 4, 4)
	r.remembers(4)
	s, err := OpenHeads(r.dir)
	if err != nil {
		t.Fatal(err)
	}
	path := s.path(r.trust.LedgerID)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r.spine.show(sealed(t, 6, false), 6, 6)
	for name, damaged := range map[string][]byte{
		"empty": {}, "cut": whole[:len(whole)/2], "another size": bytes.Replace(whole, []byte("\n4\n"), []byte("\n5\n"), 1),
	} {
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := r.check(); !errors.Is(err, ErrHeadDamaged) || !strings.Contains(err.Error(), path) || errors.As(err, new(*HeadError)) {
			t.Errorf("%s: got %v, want %v with the file's name", name, err, ErrHeadDamaged)
		}
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	r.remembers(6)
}

// TestHeadsAreEndorsed shows that a head which the trust file does not endorse is not remembered, and accuses nobody.
func TestHeadsAreEndorsed(t *testing.T) {
	r := newRun(t)
	stranger, err := verifytest.New("stranger", 3)
	if err != nil {
		t.Fatal(err)
	}
	if err := stranger.Seal(); err != nil {
		t.Fatal(err)
	}
	r.spine.show(stranger, 1, 1)
	if _, err := r.check(); !errors.Is(err, verify.ErrUnknownLog) {
		t.Fatalf("a first head by strangers: got %v, want %v", err, verify.ErrUnknownLog)
	}
	r.spine.show(sealed(t, 2, false), 2, 2)
	r.remembers(2)
	r.spine.show(stranger, 1, 1)
	if _, err := r.check(); err == nil || errors.As(err, new(*HeadError)) {
		t.Fatalf("a head of strangers: got %v, want an error that accuses nobody", err)
	}
	r.spine.show(sealed(t, 2, false), 2, 2)
	r.remembers(2)
}

// TestHeadStore shows that the store is bounded, and that of two processes which found different heads none overwrites the other's.
func TestHeadStore(t *testing.T) {
	s, err := OpenHeads(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i := range maxHeads {
		if ok, err := s.replaceHead(t.Context(), nhi.Digest{1, byte(i), byte(i >> 8)}, nil, []byte("x")); err != nil || !ok {
			t.Fatalf("head %d: %t, %v", i, ok, err)
		}
	}
	if _, err := s.replaceHead(t.Context(), nhi.Digest{2}, nil, []byte("x")); !errors.Is(err, ErrHeadsFull) {
		t.Errorf("one more: got %v, want %v", err, ErrHeadsFull)
	}
	var wg sync.WaitGroup
	won := make([]bool, 8)
	for i := range won {
		wg.Go(func() {
			other, err := OpenHeads(s.dir)
			if err == nil {
				won[i], err = other.replaceHead(t.Context(), nhi.Digest{1}, []byte("x"), fmt.Append(nil, i))
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	winners := 0
	for i, ok := range won {
		if ok {
			winners++
			if b, err := s.Head(nhi.Digest{1}); err != nil || string(b) != fmt.Sprint(i) {
				t.Errorf("got %q, %v, want %d", b, err, i)
			}
		}
	}
	if winners != 1 {
		t.Errorf("%d of %d writers that had seen the same head won", winners, len(won))
	}
}
