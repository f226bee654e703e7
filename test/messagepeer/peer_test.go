// Package messagepeer tests the messaging protocol against a second implementation, in Python.
//
// The peer is built on DoubleRatchet and kyber-py. Go signs the peer's events.
package messagepeer

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/messaging/messagingtest"
)

func TestMain(m *testing.M) { messagingtest.Main(m) }

var check = messagingtest.Check

// scenario is one conversation between Go and Python.
type scenario struct {
	name            string
	pythonInitiates bool
	oneTime         bool
	seed            uint64
}

func TestMessaging02PythonPeer(t *testing.T) {
	lane.System(t)
	py := startPython(t)
	for _, s := range []scenario{
		{"GoInitiates", false, true, 1},
		{"GoInitiatesLastResort", false, false, 2},
		{"PythonInitiates", true, true, 3},
		{"PythonInitiatesLastResort", true, false, 4},
	} {
		t.Run("Ratchet/"+s.name, func(t *testing.T) { testRatchet(t, py, s) })
		t.Run("Cluster/"+s.name, func(t *testing.T) {
			t.Parallel()
			testCluster(t, py, s)
		})
	}
}

// converse calls send for each message of a seeded conversation, and marks 20% of them as lost. The
// first message is always lost, and the responder waits until one has arrived.
func converse(t *testing.T, s scenario, messages int, send func(n int, fromPython, lost bool)) {
	t.Helper()
	rng := rand.New(rand.NewPCG(s.seed, 0))
	losses := map[int]bool{0: true}
	for len(losses) < messages/5 {
		losses[rng.IntN(messages)] = true
	}
	fromPython, started, turns := s.pythonInitiates, false, 0
	for n := range messages {
		if started && rng.IntN(2) == 0 {
			fromPython = !fromPython
			turns++
		}
		send(n, fromPython, losses[n])
		started = started || !losses[n]
	}
	if turns < messages/4 {
		t.Fatalf("seed %d gives only %d changes of direction", s.seed, turns)
	}
	t.Logf("%d messages, %d lost, %d changes of direction", messages, len(losses), turns)
}

// python is a running testdata/peer.py. Each test has its own peer in it.
type python struct {
	mu       sync.Mutex
	requests *json.Encoder
	replies  *json.Decoder
}

type arguments map[string]any

// reply has the results of all methods.
type reply struct {
	Error                          string
	Keys, Prekeys                  []byte
	Fingerprint                    string
	Plaintext, Ciphertext, Content []byte
	Handshake                      bool
	ID, Body                       []byte
	ContentType                    string `json:"content_type"`
	ReplyTo                        uint64 `json:"reply_to"`
	Sequence                       int
}

func startPython(t *testing.T) *python {
	t.Helper()
	packages := os.Getenv("CRETO_MESSAGE_PEER")
	if _, err := os.Stat(filepath.Join(packages, "doubleratchet")); packages == "" || err != nil {
		lane.Missing(t, "CRETO_MESSAGE_PEER names no directory with the packages of testdata/requirements.txt")
	}
	cmd := exec.CommandContext(t.Context(), lane.Program(t, "python3"), "-S", "-B", "testdata/peer.py")
	var stderr bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONPATH="+packages), &stderr
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if stderr.Len() > 0 {
			t.Logf("peer.py: %s", &stderr)
		}
	})
	return &python{requests: json.NewEncoder(in), replies: json.NewDecoder(out)}
}

func (p *python) call(t *testing.T, method string, args arguments) (r reply) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	check(t, p.requests.Encode(arguments{"peer": t.Name(), "method": method, "arguments": args}))
	check(t, p.replies.Decode(&r))
	if r.Error != "" {
		t.Fatalf("Python's %s: %s", method, r.Error)
	}
	return r
}
