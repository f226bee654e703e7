package cli

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// honestWitness cosigns a log's checkpoints as c2sp.org/tlog-witness says: each if it extends the one before.
type honestWitness struct {
	sign verify.NoteSigner

	mu   sync.Mutex
	last verify.Checkpoint
}

func newHonestWitness(t *testing.T) (*honestWitness, string) {
	t.Helper()
	s, err := verify.NewEd25519NoteSigner("witness.example/w", verify.KeyCosignature, ed25519.NewKeyFromSeed(bytes.Repeat([]byte{5}, 32)))
	if err != nil {
		t.Fatal(err)
	}
	w := &honestWitness{sign: s}
	server := httptest.NewServer(w)
	t.Cleanup(server.Close)
	return w, server.URL
}

func (w *honestWitness) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	body, err := io.ReadAll(http.MaxBytesReader(rw, r.Body, verify.MaxNoteSize))
	if err != nil || !strings.HasSuffix(r.URL.Path, "/add-checkpoint") {
		rw.WriteHeader(http.StatusBadRequest)
		return
	}
	line, status, err := w.cosign(body)
	if err != nil {
		if status == http.StatusConflict {
			rw.Header().Set("Content-Type", "text/x.tlog.size")
			rw.WriteHeader(status)
			fmt.Fprintf(rw, "%d\n", w.last.Size)
			return
		}
		http.Error(rw, err.Error(), status)
		return
	}
	fmt.Fprintf(rw, "— %s %s\n", line.Name, line.blob)
}

// signedLine is a signature line as the note has it.
type signedLine struct{ Name, blob string }

func (w *honestWitness) cosign(body []byte) (signedLine, int, error) {
	head, raw, _ := bytes.Cut(body, []byte("\n\n"))
	lines := strings.Split(string(head), "\n")
	var old uint64
	if _, err := fmt.Sscanf(lines[0], "old %d", &old); err != nil {
		return signedLine{}, http.StatusBadRequest, err
	}
	n, err := verify.ParseNote(raw)
	if err != nil {
		return signedLine{}, http.StatusBadRequest, err
	}
	cp, err := verify.ParseCheckpoint(n.Text)
	if err != nil {
		return signedLine{}, http.StatusBadRequest, err
	}
	if old != w.last.Size {
		return signedLine{}, http.StatusConflict, errors.New("another size")
	}
	if old > 0 {
		var path []nhi.Digest
		for _, l := range lines[1:] {
			b, err := base64.StdEncoding.DecodeString(l)
			if err != nil || len(b) != 32 {
				return signedLine{}, http.StatusBadRequest, errors.New("no hash")
			}
			path = append(path, nhi.Digest(b))
		}
		if err := verify.VerifyConsistency(old, cp.Size, path, w.last.Root, cp.Root); err != nil {
			return signedLine{}, http.StatusUnprocessableEntity, err
		}
	}
	s, err := verify.Cosign(cp, w.sign, time.Now().Unix())
	if err != nil {
		return signedLine{}, http.StatusInternalServerError, err
	}
	w.last = cp
	text := string((&verify.Note{Text: n.Text, Signatures: []verify.NoteSignature{s}}).Marshal())
	words := strings.Fields(text[strings.LastIndex(text, "—"):])
	return signedLine{words[1], words[2]}, 0, nil
}

// TestTrustWitnessedAndAudited shows what `ledger trust --witnessed` and `--audited` are for, on a real cluster: checkpoints and proofs
// pass under such a file with the witness's line and not without it, an export with the node's audit as far as it goes and not without
// it, for this program and for the one in Python.
func TestTrustWitnessedAndAudited(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/python")
	w, url := newHonestWitness(t)
	dir := t.TempDir()
	policy := filepath.Join(dir, "witnesses.txt")
	if err := os.WriteFile(policy, fmt.Appendf(nil, "witness w %s %s\nquorum w\n", w.sign.VKey(), url), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := server.StartDev(t.Context(), server.DevConfig{
		Dir: filepath.Join(dir, "data"), Nodes: 1, Version: "test", Witness: datadir.WitnessConfig{Policy: policy, Interval: 100 * time.Millisecond},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	r, err := d.Ready()
	if err == nil {
		err = server.WriteReady(filepath.Join(dir, "ready.json"), r)
	}
	if err != nil {
		t.Fatal(err)
	}
	module, err := filepath.Abs(filepath.Join("..", "sdk", "python"))
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	env := map[string]string{"CRETO_READY": "ready.json", "CRETO_TIMEOUT": "1m", "CRETO_HEADS": "heads"}
	run := func(want int, args ...string) string {
		t.Helper()
		code, out, stderr := runApp(t, env, args...)
		if code != want {
			t.Fatalf("%s: exit code %d, want %d\n%s%s", strings.Join(args, " "), code, want, out, stderr)
		}
		return out
	}
	// both verifies with this program and the other one.
	both := func(want int, args ...string) {
		t.Helper()
		run(want, append([]string{"verify"}, args...)...)
		python := lane.Python(t)
		cmd := exec.CommandContext(t.Context(), python, append([]string{"-m", "creto_verify"}, args...)...)
		cmd.Env = append(os.Environ(), "PYTHONPATH="+module)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != want {
			t.Errorf("%s in Python: exit code %d, want %d\n%s", strings.Join(args, " "), cmd.ProcessState.ExitCode(), want, out)
		}
	}
	eventually := func(what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s did not come", what)
			}
		}
	}
	run(exit.OK, "identity", "create", "--type", "human", "--out", "h.key", "--plain")
	plain := run(exit.OK, "ledger", "trust", "--out", "plain.txt", "-q")
	if strict := run(exit.OK, "ledger", "trust", "--witnessed", "--out", "strict.txt", "-q"); strict == plain {
		t.Error("a file that asks for witnesses has the words of the one that does not")
	}
	run(exit.OK, "ledger", "trust", "--audited", "1", "--out", "audited.txt")
	run(exit.Local, "ledger", "trust", "--audited", "2", "--out", "none.txt") // of one node

	eventually("a witnessed checkpoint", func() bool {
		code, _, _ := runApp(t, env, "ledger", "checkpoint", "--witnessed", "--out", "witnessed.note")
		return code == exit.OK
	})
	both(exit.OK, "witnessed.note", "--trust", "strict.txt")
	raw, err := os.ReadFile("witnessed.note")
	if err != nil {
		t.Fatal(err)
	}
	n, err := verify.ParseNote(raw)
	if err != nil {
		t.Fatal(err)
	}
	n.Signatures = slices.DeleteFunc(n.Signatures, func(s verify.NoteSignature) bool { return s.Name == w.sign.VKey().Name })
	if err := os.WriteFile("bare.note", n.Marshal(), 0o600); err != nil {
		t.Fatal(err)
	}
	both(exit.OK, "bare.note", "--trust", "plain.txt")
	both(exit.Untrusted, "bare.note", "--trust", "strict.txt")
	run(exit.OK, "ledger", "proof", "0", "--witnessed", "--out", "leaf.creto-proof")
	both(exit.OK, "leaf.creto-proof", "--trust", "strict.txt")

	run(exit.OK, "ledger", "export", "--out", "all.creto-complete")
	both(exit.OK, "all.creto-complete", "--trust", "plain.txt")
	both(exit.Untrusted, "all.creto-complete", "--trust", "audited.txt")
	eventually("the node's audit", func() bool {
		code, _, _ := runApp(t, env, "ledger", "audit", "--for", "all.creto-complete", "--out", "audit.creto-proof")
		return code == exit.OK
	})
	both(exit.OK, "audit.creto-proof", "--trust", "plain.txt")
	both(exit.OK, "all.creto-complete", "--audit", "audit.creto-proof", "--trust", "audited.txt")

	// The log goes on: the same statement is not enough for an export of later.
	run(exit.OK, "identity", "create", "--type", "human", "--out", "h2.key", "--plain")
	run(exit.OK, "ledger", "export", "--out", "later.creto-complete")
	both(exit.Untrusted, "later.creto-complete", "--audit", "audit.creto-proof", "--trust", "audited.txt")
}
