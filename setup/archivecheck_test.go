//go:build unix

package setup

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

// A cluster from setup has no test clock, so the node is a development cluster's.
func TestArchiveWithTheOnlyCopyIsRequired(t *testing.T) {
	lane.Integration(t)
	s, ctx := &site{t: t, dir: t.TempDir()}, t.Context()
	d := orPanic(server.StartDev(ctx, server.DevConfig{Dir: s.dir, Nodes: 1, Archive: "file://" + t.TempDir(), KeepLocal: 48 * time.Hour}))
	defer func() { _ = d.Close() }()
	dial := func() *creto.Client {
		options := creto.Options{Addrs: []string{d.Servers()[0].GRPCAddr()}, CA: d.AdminSVID.Bundle, Cert: d.AdminSVID.Cert, Key: d.AdminSVID.Key}
		client := orPanic(creto.Dial(ctx, options))
		t.Cleanup(func() { client.Close() })
		return client
	}
	client := dial()
	status := func() *cretov1.StatusResponse {
		return orPanic(cretov1.NewClusterServiceClient(client).Status(ctx, &cretov1.StatusRequest{}))
	}
	var log strings.Builder
	c := &cluster{hosts: new(hosts.Set), Config: Config{
		File: &spec.File{Path: "creto.yaml"}, Log: func(format string, args ...any) { fmt.Fprintf(&log, format, args...) },
	}}
	remove := func(st *cretov1.StatusResponse) error {
		c.hosts.Probes = []hosts.Probe{{Status: st}}
		return c.checkArchiveRemoval()
	}
	wantError := func(what string, err error, text string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: got %v, want %q", what, err, text)
		}
	}

	if err := remove(status()); err != nil || !strings.Contains(log.String(), "retention no longer deletes") {
		t.Errorf("got %v and %q, want only a note while the nodes have everything", err, &log)
	}

	// A refused event is evicted like any other.
	authority := orPanic(creto.Connect(ctx, creto.AgentConfig{Client: client, Tenant: d.Tenant, Signer: d.AuthorityKey, ID: d.Authority}))
	_, _ = authority.Do(ctx, meterkind.Close, canon.MustMarshal(meterkind.CloseBody{Lease: 1}))
	d.Clock.Advance(4 * 24 * time.Hour)
	s.await("eviction", func() bool { return status().GetArchive().GetHasOnlyCopy() })
	wantError("setup", remove(status()), "can have the only copy")

	s.must(d.Close())
	wantError("the restore test", restorer{c}.testArchive(ctx, filepath.Join(s.dir, "node1")), "names no archive")

	const settings = "node1/" + datadir.ConfigFile
	isArchive := func(line string) bool {
		return strings.HasPrefix(line, "archive:") || strings.HasPrefix(line, "keep_local:")
	}
	s.write(settings, strings.Join(slices.DeleteFunc(strings.Split(s.read(settings), "\n"), isArchive), "\n"))
	d = orPanic(server.StartDev(ctx, server.DevConfig{Dir: s.dir, Nodes: 1, Clock: d.Clock}))
	client = dial()
	report := doctor.Report{Now: d.Clock.Now()}
	report.CheckCluster([]doctor.Node{{Status: status()}}, nil)
	if !slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool { return f.Level == doctor.Failure && f.Fix == doctor.FixNoArchive }) {
		t.Errorf("got %+v, want doctor to miss the archive", report.Findings)
	}
}
