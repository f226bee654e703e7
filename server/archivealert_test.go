package server

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/internal/bucket/buckettest"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func archiveIn(dir string) func(int, *datadir.Config) {
	return func(_ int, c *datadir.Config) { c.Archive = "file://" + filepath.ToSlash(dir) }
}

func TestFailingArchiveIsReported(t *testing.T) {
	lane.Integration(t)
	dir := filepath.Join(t.TempDir(), "archive")
	if err := os.WriteFile(dir, nil, 0o600); err != nil { // a file in place of the directory
		t.Fatal(err)
	}
	c := startDev(t, DevConfig{Nodes: 1, configure: archiveIn(dir)})
	s, metrics := c.Servers()[0], prometheus.NewRegistry()
	metrics.MustRegister(archiveMetrics(s)...)
	afterRound := func() (failing float64, lag time.Duration) {
		_, _ = s.archiver.Round(t.Context()) // the metrics have the result
		families, err := metrics.Gather()
		if err != nil {
			t.Fatal(err)
		}
		value := func(i int) float64 { return families[i].GetMetric()[0].GetGauge().GetValue() }
		return value(0), time.Duration(value(1)) * time.Second
	}

	c.Clock.Advance(4 * time.Hour)
	eventually(t, "both alerts' conditions", func() bool {
		failing, lag := afterRound()
		return failing == 1 && lag >= 4*time.Hour
	})
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the archive to recover", func() bool {
		failing, lag := afterRound()
		return failing == 0 && lag < time.Hour
	})
}

func TestArchivingFailsWhileAnObjectIsMissing(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	c := startDev(t, DevConfig{Nodes: 1, configure: archiveIn(dir)})
	s := c.Servers()[0]
	archiveAll := func() (err error) {
		for r := new(cretov1.WriteArchiveResponse); err == nil && !r.GetDone(); {
			r, err = (&archiveService{s: s}).WriteArchive(t.Context(), &cretov1.WriteArchiveRequest{Tenant: c.Tenant[:], Size: r.GetSize()})
		}
		return err
	}
	if err := archiveAll(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the leader's first check", func() bool { return archiveStatus(s).GetCheckedNs() != 0 })
	parts, _ := filepath.Glob(filepath.Join(dir, "*", "*", "*.zst"))
	if len(parts) == 0 || os.Remove(parts[0]) != nil {
		t.Fatalf("cannot remove one of the parts %q", parts)
	}
	err, st := archiveAll(), archiveStatus(s)
	if name := filepath.Base(parts[0]); err == nil || !strings.Contains(err.Error(), name) || !strings.HasSuffix(st.GetFirstMissing(), name) {
		t.Errorf("got %v and %v, want both to name %s", err, st, name)
	}
}

func TestArchivingSucceedsWithoutListing(t *testing.T) {
	lane.Integration(t)
	var objects buckettest.Store
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("prefix") {
			buckettest.Refuse(w, http.StatusForbidden, "AccessDenied", "No listing.")
			return
		}
		objects.ServeHTTP(w, r)
	}))
	t.Cleanup(store.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	c := startDev(t, DevConfig{Nodes: 1, configure: func(_ int, c *datadir.Config) { c.Archive = "s3://history/creto?endpoint=" + store.URL }})
	r := new(cretov1.WriteArchiveResponse)
	for !r.GetDone() {
		var err error
		r, err = (&archiveService{s: c.Servers()[0]}).WriteArchive(t.Context(), &cretov1.WriteArchiveRequest{Tenant: c.Tenant[:], Size: r.GetSize()})
		if err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(r.GetUnchecked(), "No listing") {
		t.Errorf("got %v, want the reason why the earlier objects were not checked", r)
	}
}
