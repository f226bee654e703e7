package messaging_test

import (
	"crypto/sha256"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/transparency-dev/tessera/api"
	"github.com/transparency-dev/tessera/client"
	"github.com/transparency-dev/tessera/fsck"
	"golang.org/x/mod/sumdb/note"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/messaging/messagingtest"
)

// TestRestartAndAudit kills all nodes, and then checks a log with every outcome of a message.
func TestRestartAndAudit(t *testing.T) {
	lane.E2E(t)
	c := messagingtest.Start(t, cluster.Options{})
	tenant := c.Tenant(t)
	account, err := tenant.Account(t.Context(), kind.MeterMessages, 5)
	check(t, err)
	alice, bob, carol := newUser(t, tenant, messagingtest.AgentOptions{Account: account}), newUser(t, tenant), newUser(t, tenant)
	alice.send(t, bob, "acknowledged")
	bob.expect(t, "acknowledged")
	alice.send(t, bob, "pending")
	carol.send(t, bob, "erased")
	expiring := alice.sendMany(t, bob, 1, []byte("expired"), mailbox.SendOptions{TTL: time.Second})[0]

	for i := range c.Nodes {
		check(t, c.Kill(i))
	}
	for i := range c.Nodes {
		check(t, c.StartNode(i))
	}
	check(t, c.WaitReady(t.Context()))
	alice.awaitExpiry(t, expiring.ID)
	check(t, eraseSubject(t, tenant, carol.ID))
	alice.send(t, bob, "after the restart")
	bob.expect(t, "pending", "after the restart")
	alice.send(t, bob, "still pending")
	if _, err := alice.box.Send(t.Context(), bob.ID, nil, mailbox.SendOptions{}); mailbox.Code(err) != verify.OutcomeQuotaExhausted.String() {
		t.Errorf("sixth message: got %v, want an exhausted quota", err)
	}

	check(t, c.Settle(t.Context()))
	checkTiles(t, tenant)
	if report := stopAndAudit(t, c); report.Counters == 0 || report.Messages != 7*len(c.Nodes) {
		t.Errorf("want the quota and 7 messages checked on each node, got %d messages and %s", report.Messages, report)
	}
	_, err = invariants.CheckRaftLog(c.Nodes[0].Dir, filepath.Join(t.TempDir(), "state"), 7)
	check(t, err)
}

// checkTiles runs Tessera's fsck on the tenant's log.
func checkTiles(t *testing.T, tenant *messagingtest.Tenant) {
	t.Helper()
	genesis := tenant.Cluster.Init.Genesis
	spine, err := verify.ParseVKey(genesis.LogKey)
	check(t, err)
	origin := verify.TenantOrigin(genesis.Cluster, tenant.ID)
	key, err := verify.NewVKey(origin, verify.KeyEd25519, []byte(spine.Key))
	check(t, err)
	verifier, err := note.NewVerifier(key.String())
	check(t, err)
	fetcher, err := client.NewHTTPFetcher(&url.URL{Scheme: "http", Host: tenant.Cluster.Nodes[0].Read, Path: "/t/" + tenant.ID.String() + "/"}, nil)
	check(t, err)
	fetcher.SetAuthorizationHeader("Bearer " + tenant.Token)
	leafHashes := func(raw []byte) (hashes [][]byte, err error) {
		var bundle api.EntryBundle
		err = bundle.UnmarshalText(raw)
		for _, entry := range bundle.Entries {
			hash := sha256.Sum256(append([]byte{0}, entry...))
			hashes = append(hashes, hash[:])
		}
		return hashes, err
	}
	check(t, fsck.New(origin, verifier, fetcher, leafHashes, fsck.Opts{N: 2}).Check(t.Context()))
}

func TestRestore(t *testing.T) {
	lane.Long(t)
	c := messagingtest.Start(t, cluster.Options{})
	tenant := c.Tenant(t)
	// Each restore has its own agents, because a client's store follows one history.
	var senders, recipients [2]*user
	var pending [2]uint64
	for i := range senders {
		senders[i], recipients[i] = newUser(t, tenant), newUser(t, tenant)
		pending[i] = senders[i].send(t, recipients[i], "pending").ID
	}
	backup, keyring := backUp(t, c)
	check(t, c.Stop())

	restore := func(t *testing.T, i int, keyring, kek string) (alice, bob *user) {
		o := cluster.Options{Bin: messagingtest.Binary(t), Dir: t.TempDir(), Nodes: 3}
		restored, old, err := c.Restore(t.Context(), o, backup, keyring, kek, tenant.Tenant)
		check(t, err)
		t.Cleanup(restored.Close)
		check(t, old.Resume(t.Context()))
		tenant, err := messagingtest.NewTenant(t.Context(), restored, old, t.TempDir())
		check(t, err)
		senders[i].reconnect(t, tenant)
		recipients[i].reconnect(t, tenant)
		return senders[i], recipients[i]
	}
	t.Run("with the keyring", func(t *testing.T) {
		alice, bob := restore(t, 0, keyring, filepath.Join(c.Nodes[0].Dir, "keys", "kek"))
		alice.send(t, bob, "after the restore")
		bob.expect(t, "pending", "after the restore")
		alice.expectState(t, pending[0], kind.StateAcknowledged)
	})
	t.Run("without the keyring", func(t *testing.T) {
		alice, bob := restore(t, 1, "", "")
		if got := bob.drain(t); len(got) != 1 || got[0].ID != pending[1] || got[0].Err == nil {
			t.Fatalf("got %+v, want message %d as unreadable", got, pending[1])
		}
		alice.expectState(t, pending[1], kind.StateUnreadable)
		alice.send(t, bob, "after the restore")
		bob.expect(t, "after the restore")
	})
}
