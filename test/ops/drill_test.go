package ops

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// value is a metric without labels of a node.
func value(t *testing.T, s *server.Server, name string) float64 {
	t.Helper()
	m := scrape(t, s)[name]
	if m == nil {
		t.Fatalf("%s is not there", name)
	}
	return m.values[name]
}

func usage(t *testing.T, a *creto.Agent) error {
	t.Helper()
	return spend(t, a, "tokens")
}

func spend(t *testing.T, a *creto.Agent, meter string) error {
	raw, err := (&kind.UsageBody{Quantities: []verify.Quantity{{Meter: meter, N: 1}}}).Encode()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err = a.Do(ctx, kind.Usage, raw)
	return err
}

// The pages node-down, no-node-to-spare, node-not-ready and no-leader, in that order: one node ends, then a second one; what the
// pages say to look at shows it; starting the nodes again, as they say, ends it, and what was acknowledged is there.
func TestDrillMajorityDown(t *testing.T) {
	lane.Integration(t)
	d := startDev(t, server.DevConfig{})
	all := d.Servers()
	var addrs []string
	for _, s := range all {
		addrs = append(addrs, s.GRPCAddr())
	}
	a := service(t, d, client(t, d, d.ReadToken, addrs...))
	eventually(t, "a write", func() bool { return usage(t, a) == nil })
	leading := func(nodes ...*server.Server) (n float64) {
		for _, s := range nodes {
			n += value(t, s, "creto_consensus_leading")
		}
		return n
	}
	// One node ends: it answers no scrape, the other two are ready, and one of them leads.
	if err := d.StopNode(0); err != nil {
		t.Fatal(err)
	}
	if _, _, err := get(t.Context(), "http://"+all[0].MetricsAddr()+"/metrics"); err == nil {
		t.Error("CretoNodeDown: a stopped node answers")
	}
	eventually(t, "the others go on", func() bool {
		return leading(all[1:]...) == 1 && value(t, all[1], "creto_ready") == 1 && value(t, all[2], "creto_ready") == 1
	})
	// Writes go on, within what an election takes.
	eventually(t, "a write with two nodes of three", func() bool { return usage(t, a) == nil })

	// The second one ends: the last one is alive, not ready, and leads nobody.
	if err := d.StopNode(1); err != nil {
		t.Fatal(err)
	}
	eventually(t, "CretoNodeNotReady and CretoNoLeader", func() bool {
		return value(t, all[2], "creto_ready") == 0 && leading(all[2]) == 0
	})
	if code, _, err := get(t.Context(), "http://"+all[2].MetricsAddr()+"/readyz"); err != nil || code != 503 {
		t.Errorf("readyz: got %d, %v, want 503", code, err)
	}
	if code, _, err := get(t.Context(), "http://"+all[2].MetricsAddr()+"/livez"); err != nil || code != 200 {
		t.Errorf("livez: got %d, %v, want 200", code, err)
	}
	if err := usage(t, a); err == nil || !creto.Unavailable(err) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a write without a majority: got %v, want unavailable", err)
	}
	last := cretov1.NewClusterServiceClient(client(t, d, "", all[2].GRPCAddr()))
	eventually(t, "the last node names no leader", func() bool {
		st, err := last.Status(t.Context(), &cretov1.StatusRequest{})
		return err == nil && st.GetLeaderId() == ""
	})

	// As the page says: start nodes until a majority runs. The last node's state is what it was.
	before := value(t, all[2], "creto_consensus_applied_index")
	start := time.Now()
	if err := d.StartNode(context.WithoutCancel(t.Context()), 1); err != nil {
		t.Fatal(err)
	}
	eventually(t, "writes", func() bool { return usage(t, a) == nil })
	t.Logf("writes resume %v after the start of a second node", time.Since(start).Round(time.Millisecond))
	if err := d.StartNode(context.WithoutCancel(t.Context()), 0); err != nil {
		t.Fatal(err)
	}
	now := d.Servers()
	eventually(t, "the first node catches up", func() bool {
		return value(t, now[0], "creto_ready") == 1 && value(t, now[0], "creto_consensus_applied_index") > before
	})
	// What is sealed is published again: nothing is stalled.
	eventually(t, "publishing", func() bool { return value(t, now[0], "creto_published_lag") == 0 })
}

// The page leader-changes: handing over moves the counter that the alert looks at, and submissions go on; what
// submissions cost is in the histogram that submit-slow looks at.
func TestDrillLeaderChanges(t *testing.T) {
	lane.Integration(t)
	d := startDev(t, server.DevConfig{})
	var addrs []string
	for _, s := range d.Servers() {
		addrs = append(addrs, s.GRPCAddr())
	}
	a := service(t, d, client(t, d, d.ReadToken, addrs...))
	changes := func() float64 { return value(t, d.Servers()[0], "creto_consensus_leader_changes_total") }
	count := func() (n float64) {
		for _, s := range d.Servers() {
			n += scrape(t, s)["creto_submit_seconds"].values["creto_submit_seconds_count"]
		}
		return n
	}
	begin, calls := changes(), count()
	for range 5 {
		eventually(t, "hand-over", func() bool {
			i := d.Leader()
			if i < 0 {
				return false
			}
			_, err := cretov1.NewClusterServiceClient(client(t, d, "", d.Servers()[i].GRPCAddr())).TransferLeadership(t.Context(), &cretov1.TransferLeadershipRequest{})
			return err == nil
		})
		eventually(t, "a write", func() bool { return usage(t, a) == nil })
	}
	eventually(t, "CretoLeaderChanges counts five hand-overs", func() bool { return changes()-begin > 4 })
	if got := count() - calls; got < 5 {
		t.Errorf("got %v submissions in the histogram, want 5 and more", got)
	}
}

// The page certificate-expires: the SVID is replaced by hand from the CA's directory, while the node is down, and what the alert
// looks at moves.
func TestDrillCertificate(t *testing.T) {
	lane.Integration(t)
	d := startDev(t, server.DevConfig{Nodes: 1})
	before := value(t, d.Servers()[0], "creto_svid_expires_seconds")
	if left := time.Until(time.Unix(int64(before), 0)); left < 7*24*time.Hour {
		t.Fatalf("a new node's certificate has %v left, less than the alert wants", left)
	}
	if err := d.StopNode(0); err != nil {
		t.Fatal(err)
	}
	svid := filepath.Join(d.Dir, "node1", "svid")
	if _, err := datadir.RenewSVID(d.CADir, svid, 48*time.Hour, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := d.StartNode(context.WithoutCancel(t.Context()), 0); err != nil {
		t.Fatal(err)
	}
	short := value(t, d.Servers()[0], "creto_svid_expires_seconds")
	if left := time.Until(time.Unix(int64(short), 0)); left > 7*24*time.Hour {
		t.Errorf("CretoCertificateExpires: got %v left, want less than seven days", left)
	}
	if err := d.StopNode(0); err != nil {
		t.Fatal(err)
	}
	want, err := datadir.RenewSVID(d.CADir, svid, 0, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.StartNode(context.WithoutCancel(t.Context()), 0); err != nil {
		t.Fatal(err)
	}
	if got := value(t, d.Servers()[0], "creto_svid_expires_seconds"); got != float64(want.Unix()) {
		t.Errorf("got a certificate until %v, want %v", got, want)
	}
	names := make(map[string]bool)
	entries, err := os.ReadDir(svid)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names[e.Name()] = true
	}
	if want := map[string]bool{"cert.pem": true, "key.pem": true, "bundle.pem": true}; !maps.Equal(names, want) {
		t.Errorf("got files %v, want %v", names, want)
	}
}
