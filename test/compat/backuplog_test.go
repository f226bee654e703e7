package compat

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/test/lane"
)

// TestContinuousBackup restores the release's base and replays its log, which alone has the work from
// the teams' approvals to the last event.
func TestContinuousBackup(t *testing.T) {
	lane.E2E(t)
	startMocks(t)
	s := openSite(t, level8Setup)
	bases, err := filepath.Glob(s.path("backups/*/state/*.creto-backup"))
	if err != nil || len(bases) == 0 {
		t.Fatalf("got the bases %v, %v", bases, err)
	}
	if base, all := s.restorableEvents(slices.Max(bases)), s.restorableEvents("newest"); base >= all {
		t.Errorf("got %d events in the newest base and %d with the log, want more with the log", base, all)
	}

	s.restore("newest")
	s.writeKeys()
	s.run("authority", "ledger proof $LAST --out restored.creto-proof")
	if got, want := s.provedLeaf("restored.creto-proof"), s.provedLeaf("evidence/last.creto-proof"); got != want {
		t.Errorf("the last event: got %s, want %s", got, want)
	}
	// By the wall clock, retention is already erasing the run's branch and pull request.
	s.run("authority", "sandbox evidence $DELIVERED --run --out delivered.creto-run")
	s.run("", "verify delivered.creto-run"+trustFlags)
}

var verifiedEvents = regexp.MustCompile(`Verified its signatures, (\d+) events`)

// restorableEvents tests the restore of a backup, and returns its number of events.
func (s *site) restorableEvents(backup string) int {
	s.t.Helper()
	out := s.run("", "setup creto.yaml --test-restore --restore "+backup)
	m := verifiedEvents.FindStringSubmatch(out)
	if m == nil {
		s.t.Fatalf("test of %s: got no number of events:\n%s", backup, out)
	}
	n, err := strconv.Atoi(m[1])
	check(s.t, err)
	return n
}

// provedLeaf verifies an event's proof, and returns the hash of its leaf.
func (s *site) provedLeaf(file string) string {
	s.t.Helper()
	trust, err := verify.ParseTrust([]byte(readText(s.t, s.path("cluster/trust.txt"))))
	check(s.t, err)
	proof, err := verify.VerifyEventProof([]byte(readText(s.t, s.path(file))), trust, verify.Options{Now: time.Now()})
	check(s.t, err)
	return proof.Subject.LeafHash
}
