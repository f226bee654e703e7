package compat

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/timekeeper"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
)

// TestCorpus replays what a release applied: after every command the state hash is the release's, one at a time and in batches
// of another size, and the level stays where it was.
func TestCorpus(t *testing.T) {
	for _, release := range append([]string{level5Setup, level6Setup, level7Setup, level8Setup, level8Invoices}, releases...) {
		a, steps := readAbout(t, release), corpus(t, release)
		if len(steps) != a.Commands {
			t.Fatalf("%s: got %d commands, want %d", release, len(steps), a.Commands)
		}
		for _, batch := range []int{1, 7} {
			cfg := invariants.LedgerConfig("state")
			cfg.FS = vfs.NewMem()
			l, err := ledger.Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			for i := 0; i < len(steps); i += batch {
				var entries []ledger.Entry
				some := steps[i:min(i+batch, len(steps))]
				for _, s := range some {
					entries = append(entries, s.Entry)
				}
				if _, err := l.Apply(entries); err != nil {
					t.Fatalf("%s: command %d: %v", release, i, err)
				}
				s, err := l.Read()
				if err != nil {
					t.Fatal(err)
				}
				if got, want := s.StateHash(), some[len(some)-1].hash; got != want {
					t.Fatalf("%s: state hash after Raft index %d, %d at a time: got %x, want %x", release, some[len(some)-1].Index, batch, got, want)
				}
				if got, want := s.Active(), a.level(); got != want {
					t.Errorf("%s: active level after Raft index %d: got %d, want %d", release, some[len(some)-1].Index, got, want)
				}
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if got := hex.EncodeToString(steps[len(steps)-1].hash[:]); got != a.StateHash {
			t.Errorf("%s: last state hash: got %s, want %s", release, got, a.StateHash)
		}
	}
}

// TestFiles verifies the files that a release gave out.
func TestFiles(t *testing.T) {
	for _, release := range releases {
		a := readAbout(t, release)
		trust, err := verify.ParseTrust(read(t, release, "trust.txt"))
		if err != nil {
			t.Fatal(err)
		}
		for name, index := range map[string]uint64{
			"claim.creto-proof": a.Claim, "refusal.creto-proof": a.Refusal, "named.creto-proof": a.Named, "erased.creto-proof": a.Erased,
		} {
			o := verify.Options{Now: time.Now(), Expect: verify.Expect{Index: &index}}
			if _, err := verify.VerifyEventProof(read(t, release, name), trust, o); err != nil {
				t.Errorf("%s: %s: %v", release, name, err)
			}
			bad := bytes.Clone(read(t, release, name))
			bad[len(bad)/2] ^= 1
			if _, err := verify.VerifyEventProof(bad, trust, o); err == nil {
				t.Errorf("%s: %s with a bit flipped: got no error", release, name)
			}
		}
		kinds := make(map[string]int)
		_, err = verify.VerifyCompleteness(bytes.NewReader(read(t, release, "log.creto-complete")), trust, verify.Options{
			Now: time.Now(), Visit: func(l *verify.Leaf, _, _ []byte) error { kinds[l.Kind]++; return nil },
		})
		if diff := cmp.Diff(a.Kinds, kinds); err != nil || diff != "" {
			t.Errorf("%s: log.creto-complete: %v; kinds (-want +got):\n%s", release, err, diff)
		}
	}
}

// TestDirectory opens a copy of the directory as a running node would: everything is there, new events are taken, the level
// is the lowest that is served, and all of it is so after another start.
func TestDirectory(t *testing.T) {
	lane.Volume(t)
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			a, dir := readAbout(t, release), unpack(t, release)
			renew(t, dir)
			s, err := invariants.Open(release, filepath.Join(dir, "node1"))
			if err != nil {
				t.Fatal(err)
			}
			hash := s.Snap.StateHash()
			if got := hex.EncodeToString(hash[:]); got != a.StateHash || s.Snap.Index() != a.Applied {
				t.Errorf("state: got %s at %d, want %s at %d", got, s.Snap.Index(), a.StateHash, a.Applied)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			mark := signed(t, dir)
			if mark.Size == 0 {
				t.Error("the release has signed nothing")
			}
			clock := resumeClock(t, release)
			for range 2 {
				c := start(t, dir, clock)
				c.reads(a)
				c.receipts(release)
				c.writes()
				c.level(a.servedLevel())
				c.stop()
				// What a release has signed binds the versions after it.
				now := signed(t, dir)
				if now.Size < mark.Size || now.Size == mark.Size && now.Root != mark.Root {
					t.Errorf("mark: got %+v, want none below or beside %+v", now, mark)
				}
				mark = now
			}
			if r, err := invariants.CheckRaftLog(filepath.Join(dir, "node1"), filepath.Join(t.TempDir(), "state"), 5); err != nil {
				t.Error(err)
			} else {
				t.Logf("replayed: %s", r)
			}
		})
	}
}

// signed is the largest tree that the stopped node has ever signed.
func signed(t *testing.T, dir string) publish.Height {
	t.Helper()
	h, err := publish.OfflineMark(filepath.Join(dir, "node1", "local", "publish"))
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// running is a node of today on the directory of a release.
type running struct {
	*server.Dev
	t      *testing.T
	client *creto.Client // with the tenant's read token
	admin  *creto.Client
}

func start(t *testing.T, dir string, clock *timekeeper.TestClock) *running {
	t.Helper()
	d, err := server.StartDev(t.Context(), server.DevConfig{Dir: dir, Nodes: 1, Clock: clock})
	if err != nil {
		t.Fatal(err)
	}
	c := &running{Dev: d, t: t}
	ready, err := d.Ready()
	if err == nil {
		c.client, err = creto.Dial(t.Context(), creto.Options{Addrs: ready.GRPC, CA: d.AdminSVID.Bundle, Token: d.ReadToken})
	}
	if err == nil {
		c.admin, err = creto.Dial(t.Context(), creto.Options{Addrs: ready.GRPC, CA: d.AdminSVID.Bundle, Cert: d.AdminSVID.Cert, Key: d.AdminSVID.Key})
	}
	if err != nil {
		t.Fatal(errors.Join(err, d.Close()))
	}
	return c
}

func (c *running) stop() {
	c.t.Helper()
	if err := errors.Join(c.client.Close(), c.admin.Close(), c.Close()); err != nil {
		c.t.Fatal(err)
	}
}

// reads asks for what the release wrote.
func (c *running) reads(a *about) {
	t, tenant := c.t, c.Tenant
	t.Helper()
	events := cretov1.NewEventServiceClient(c.client)
	kinds := make(map[string]int)
	req := &cretov1.ListEventsRequest{Tenant: tenant[:], PageSize: 1000}
	for more := true; more; more = req.Cursor != "" {
		r, err := events.ListEvents(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range r.GetEvents() {
			leaf, err := verify.DecodeLeaf(e.GetLeaf())
			if err != nil {
				t.Fatal(err)
			}
			if e.GetIndex() < a.Size {
				kinds[leaf.Kind]++
			}
		}
		req.Cursor = r.GetNextCursor()
	}
	if diff := cmp.Diff(a.Kinds, kinds); diff != "" {
		t.Errorf("kinds of leaves (-want +got):\n%s", diff)
	}
	for index, want := range map[uint64]string{a.Named: a.Name, a.Erased: ""} {
		r, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: tenant[:], Index: index, WithAddenda: true})
		if err != nil {
			t.Fatal(err)
		}
		var got string
		for _, x := range r.GetEvent().GetAddenda() {
			got += string(x.GetData())
		}
		if got != want {
			t.Errorf("addenda of leaf %d: got %q, want %q", index, got, want)
		}
	}
	approval, err := cretov1.NewOversightServiceClient(c.client).GetApproval(t.Context(), &cretov1.GetApprovalRequest{Tenant: tenant[:], RequestId: a.Request})
	if got, want := approval.GetApproval().GetState(), oversight.StateExecuted.String(); err != nil || got != want {
		t.Errorf("approval: got %s, %v, want %s", got, err, want)
	}
	usage, err := cretov1.NewMeterServiceClient(c.client).QueryUsage(t.Context(), &cretov1.QueryUsageRequest{
		Tenant: tenant[:], GroupBy: []string{"meter"}, ToTimeNs: c.Clock.Now().Add(time.Hour).UnixNano(),
	})
	if err != nil {
		t.Fatal(err)
	}
	charged := make(map[string]uint64)
	for _, r := range usage.GetRows() {
		charged[r.GetMeter()] += r.GetSum()
	}
	if !maps.Equal(charged, a.Charged) {
		t.Errorf("charged: got %v, want %v", charged, a.Charged)
	}
	quota, err := cretov1.NewMeterServiceClient(c.client).GetQuota(t.Context(), &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: tenant[:], Meter: "eur"})
	if err != nil || len(quota.GetCounters()) != 1 || quota.GetCounters()[0].GetCharged() != a.Charged["eur"] {
		t.Errorf("quota: got %v, %v, want %d charged", quota, err, a.Charged["eur"])
	}
}

// receipts holds the receipts that the release gave against what is published now, under the release's trust file.
func (c *running) receipts(release string) {
	c.t.Helper()
	path := filepath.Join(c.t.TempDir(), "receipts")
	if err := os.WriteFile(path, read(c.t, release, "receipts"), 0o600); err != nil {
		c.t.Fatal(err)
	}
	trust, err := verify.ParseTrust(read(c.t, release, "trust.txt"))
	if err != nil {
		c.t.Fatal(err)
	}
	s, err := creto.OpenReceipts(path)
	if err != nil {
		c.t.Fatal(err)
	}
	done, err := c.client.CheckReceipts(c.t.Context(), s, trust)
	if err != nil || done.Pending != 0 || done.Checked != s.Len() || done.Checked == 0 {
		c.t.Errorf("receipts: got %+v of %d, %v, want all checked", done, s.Len(), err)
	}
	if err := s.Close(); err != nil {
		c.t.Error(err)
	}
}

// writes registers a human, and fetches and verifies its proof.
func (c *running) writes() {
	t := c.t
	t.Helper()
	key, err := nhi.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	id, err := nhi.NewID(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	body, err := registry.NewRegistration(key, c.LedgerID, c.Tenant, id, registry.Human)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := body.Encode()
	if err != nil {
		t.Fatal(err)
	}
	auth, err := creto.NewAgent(creto.AgentConfig{Client: c.client, Signer: c.AuthorityKey, ID: c.Authority, Tenant: c.Tenant, LedgerID: c.LedgerID})
	if err != nil {
		t.Fatal(err)
	}
	r, err := auth.Do(t.Context(), registry.KindRegister, raw)
	if err != nil {
		t.Fatal(err)
	}
	proof, err := cretov1.NewLedgerServiceClient(c.client).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: c.Tenant[:], Index: r.Index, Wait: true})
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(c.TrustFile)
	if err != nil {
		t.Fatal(err)
	}
	trust, err := verify.ParseTrust(text)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := verify.VerifyEventProof(proof.GetFile(), trust, verify.Options{Now: time.Now(), Expect: verify.Expect{Index: &r.Index}}); err != nil {
		t.Errorf("proof of leaf %d: %v", r.Index, err)
	}
}

// level holds the active level against what it was.
func (c *running) level(want uint32) {
	c.t.Helper()
	got, err := cretov1.NewClusterServiceClient(c.admin).Status(c.t.Context(), &cretov1.StatusRequest{})
	if err != nil || got.GetActiveLevel() != want {
		c.t.Errorf("active level: got %d, %v, want %d", got.GetActiveLevel(), err, want)
	}
}
