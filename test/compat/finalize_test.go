package compat

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
)

// TestKilledUnfinalizedCluster opens the level-7 cluster that release 0.8 ran until it was killed
// under load. The events in the tail of its Raft log must get the results that 0.8 acknowledged.
func TestKilledUnfinalizedCluster(t *testing.T) {
	lane.E2E(t)
	var acks []ack
	check(t, json.Unmarshal(read(t, level8Unfinalized, "acknowledged.json"), &acks))
	dir := unpack(t, level8Unfinalized)
	wantUnappliedTail(t, filepath.Join(dir, "node1"))
	u := startUnfinalized(t, dir, dir)
	u.finalize()
	defer u.stop()

	const tokensPerEvent = 8
	a := readAbout(t, level7)
	outcomes := make(map[verify.OutcomeCode]uint64)
	for _, want := range acks {
		if got := u.stored(want.Index); got != want {
			t.Errorf("got the event %+v, want %+v", got, want)
		}
		outcomes[want.Outcome]++
	}
	if len(outcomes) < 2 {
		t.Errorf("got the outcomes %v, want accepted and refused events", outcomes)
	}
	a.Charged["tokens"] += tokensPerEvent * outcomes[verify.OutcomeAccepted]
	u.reads(a)
	u.receipts(level7)
	u.writes()
}

// TestUnfinalizedBackup restores the backup that release 0.8 took of that cluster before the load.
func TestUnfinalizedBackup(t *testing.T) {
	lane.E2E(t)
	files := unpack(t, level8Unfinalized)
	u := startUnfinalized(t, restore(t, files, resumeClock(t, level8Unfinalized).Now()), files)
	defer u.stop()
	u.level(ledger.SupportedLevel)
	u.run("kill-switch clear --all")
	u.reads(readAbout(t, level7))
	u.writes()
}

// startUnfinalized runs a directory of the unfinalized cluster.
func startUnfinalized(t *testing.T, dir, files string) *user {
	t.Helper()
	renew(t, dir)
	return &user{start(t, dir, resumeClock(t, level8Unfinalized)), cli{bin: currentBinary(t), files: files}}
}

// ack is a node's answer to one event.
type ack struct {
	Index    uint64             `json:"index"`
	LeafHash string             `json:"leaf_hash"`
	Outcome  verify.OutcomeCode `json:"outcome"`
}

// stored returns the answer that an event in the tenant's log stands for.
func (c *running) stored(index uint64) ack {
	c.t.Helper()
	r, err := cretov1.NewEventServiceClient(c.client).GetEvent(c.t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: index})
	check(c.t, err)
	leaf, err := verify.DecodeLeaf(r.GetEvent().GetLeaf())
	check(c.t, err)
	hash := verify.LeafHash(r.GetEvent().GetLeaf())
	return ack{r.GetEvent().GetIndex(), hex.EncodeToString(hash[:]), leaf.Outcome.Code}
}

// wantUnappliedTail checks that a node's Raft log has commands that its stored state lacks.
func wantUnappliedTail(t *testing.T, nodeDir string) {
	t.Helper()
	dir := t.TempDir() // opening the stores can repair them
	check(t, os.CopyFS(dir, os.DirFS(nodeDir)))
	state, err := invariants.Open("killed", dir)
	check(t, err)
	applied := state.Snap.Index()
	check(t, state.Close())
	log, err := invariants.OpenRaftLog(dir)
	check(t, err)
	if log.Last <= applied {
		t.Errorf("the Raft log ends at %d, want it to go beyond the state at %d", log.Last, applied)
	}
	check(t, log.Close())
}

// TestSetupFinalizesOnlyOnRequest runs setup on a cluster below the level that is served.
func TestSetupFinalizesOnlyOnRequest(t *testing.T) {
	lane.E2E(t)
	startMocks(t)
	s := openSite(t, level7Setup, "box/svid")
	s.writeKeys()
	s.startServer()
	s.awaitLevel(s.level)

	state := readText(t, s.path("creto.state"))
	for line, want := range map[string]string{
		"setup creto.yaml --yes":      "first run `creto setup creto.yaml --finalize`",
		"setup creto.yaml --finalize": "finalize feature level 8", // nobody confirms
	} {
		if out, err := s.command("", line).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("creto %s: got %v, want a failure with %q:\n%s", line, err, want, out)
		}
		s.awaitLevel(s.level)
	}
	if readText(t, s.path("creto.state")) != state {
		t.Error("a refused run of setup changed creto.state")
	}

	s.startSandboxHost("box") // setup fails if it does not report
	s.run("", "setup creto.yaml --finalize --yes")
	s.awaitLevel(ledger.SupportedLevel)
	s.run("authority", "budget get engineering -o json", `"limit": "500\.00"`)
}

// TestSetupFinalizesRestoredCluster restores a backup from below the level that is served.
func TestSetupFinalizesRestoredCluster(t *testing.T) {
	lane.E2E(t)
	startMocks(t)
	s := openSite(t, level7Setup)
	s.restore("newest", "A restore has stopped all agents")
	s.writeKeys()
	s.awaitLevel(ledger.SupportedLevel)
	s.run("authority", "quota get customer:globex --meter pages -o json", `"limit": "?10\b`)
}
