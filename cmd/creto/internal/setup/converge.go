package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/internal/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// gatewayTimeout is how long a gateway may take to start after its node or its tenant.
const gatewayTimeout = 20 * time.Second

// outcome is what a run has found and done.
type outcome struct {
	changes    int  // that it has made
	kept       int  // changes from the console or CLI that differ from the file
	incomplete bool // a part of the file is not in effect yet
}

// converge changes a running cluster.
func (s *Setup) converge(ctx context.Context, probes []probe) error {
	leader, err := s.awaitLeader(ctx, probes)
	if err != nil {
		return s.explainNotReady(probes, err)
	}
	members, err := s.planMembers(probes, leader)
	if err != nil {
		return err
	}
	if _, err := s.settings(0); err != nil { // before any change
		return err
	}
	if err := s.checkNewBucket(ctx, leader.status.GetRemoteBackup()); err != nil {
		return err
	}
	var o outcome
	if err := s.applyTenant(ctx, leader, &o); err != nil {
		return err
	}
	if len(members.steps) > 0 {
		if err := s.applyMembers(ctx, members, &o); err != nil {
			return err
		}
		if leader, err = s.awaitLeader(ctx, probes); err != nil {
			return err
		}
	}
	client, err := creto.Dial(ctx, s.clientOptions(leader.addr))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := s.saveTrust(ctx, client, leader.status); err != nil {
		return err
	}
	s.reportArchive(leader.status.GetArchive(), &o)
	backupErr := s.backUp(ctx, leader.status.GetRemoteBackup(), &o)
	return errors.Join(s.report(ctx, probes, members, &o), backupErr)
}

// explainNotReady is for a cluster without a leader or certified time. A new setting may be what it needs.
func (s *Setup) explainNotReady(probes []probe, cause error) error {
	s.explainSilence(probes)
	stale, err := s.updateNodes(probes)
	if stale {
		cause = errors.New("the cluster is not ready; update the nodes as shown above, and run setup again")
	}
	if slices.ContainsFunc(probes, probe.silent) {
		cause = fmt.Errorf("%w, and %w", ErrHostDown, cause)
	}
	return errors.Join(cause, err)
}

func (s *Setup) confirm(changes []string, o *outcome) error {
	for _, change := range changes {
		s.Log("  %s", change)
	}
	o.changes += len(changes)
	return s.Confirm()
}

func (s *Setup) applyTenant(ctx context.Context, leader probe, o *outcome) error {
	return ApplyTenant(ctx, TenantConfig{
		File: s.File, Recovery: s.recovery, Prices: s.prices, Cluster: s.clientOptions(leader.addr),
		Confirm: func(changes []string) error { return s.confirm(changes, o) },
		Print:   func(line string) { s.Print("%s", line) },
		Kept: func(line string) {
			o.kept++
			s.Print("%s", line)
		},
		Incomplete: func(line string) {
			o.incomplete = true
			s.Print("%s", line)
		},
	})
}

func (s *Setup) applyMembers(ctx context.Context, m *membership, o *outcome) error {
	var changes []string
	for _, step := range m.steps {
		changes = append(changes, step.text)
	}
	if err := s.confirm(changes, o); err != nil {
		return err
	}
	for _, step := range m.steps {
		if err := step.do(ctx); err != nil {
			what, _, _ := strings.Cut(step.text, ";")
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}

// checkNewBucket refuses a bucket that the nodes would refuse only after their restart.
func (s *Setup) checkNewBucket(ctx context.Context, current *cretov1.RemoteBackupStatus) error {
	if s.File.Backups == "" || current != nil && strings.HasPrefix(s.File.Backups, current.GetUrl()) {
		return nil
	}
	err := backups.CheckRemote(ctx, s.File.Backups)
	if errors.Is(err, backups.ErrLocked) {
		return s.File.ErrorAt("backups", "%v", err)
	}
	if err != nil {
		s.Log("note: the bucket for backups was not checked, and a restore from this machine would fail: %v", err)
	}
	return nil
}

// backUp has the leader write a backup if this run has changed something, or an earlier one got none.
func (s *Setup) backUp(ctx context.Context, st *cretov1.RemoteBackupStatus, o *outcome) error {
	if s.File.Backups == "" && s.File.Node.Backup.Dir == "" {
		s.Print("Backups stay on the hosts' data disks, and are lost with them. To store them elsewhere, add `backups` to %s.", s.File.Path)
	}
	owed := filepath.Join(s.dir, "backup-pending")
	if st == nil || o.changes == 0 && st.GetError() == "" && !exists(owed) {
		return nil
	}
	if err := os.WriteFile(owed, nil, 0o600); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	var r *cretov1.WriteRemoteBackupResponse
	err := s.atLeader(limited, "a leader to write a backup", func(l *leaderConn) (err error) {
		r, err = cretov1.NewRemoteBackupServiceClient(l.client).WriteRemoteBackup(limited, &cretov1.WriteRemoteBackupRequest{})
		if now := s.probeAll(ctx, l.addr)[0]; err != nil && now.leads() && now.status.GetTerm() == l.status.GetTerm() {
			return errors.New(status.Convert(err).Message()) // no election explains it, so do not repeat it
		}
		return err
	})
	switch {
	case err == nil:
		s.Log("Wrote the backup %s to %s.", r.GetName(), st.GetUrl())
		return os.Remove(owed)
	case limited.Err() != nil && ctx.Err() == nil:
		s.Log("The backup to %s has not finished yet. `creto doctor` shows its result.", st.GetUrl())
		return os.Remove(owed)
	}
	o.incomplete = true
	return fmt.Errorf("the changes are applied, but no backup has them yet: %s; fix that, and run setup again", status.Convert(err).Message())
}

func (s *Setup) reportArchive(st *cretov1.ArchiveStatus, o *outcome) {
	switch {
	case st.GetMissingObjects() > 0:
		s.Print("Objects missing from the archive: %d. See `creto doctor`.", st.GetMissingObjects())
	case st.GetError() != "":
		s.Print("The archive fails: %s", st.GetError())
	default:
		return
	}
	o.incomplete = true
}

// report says how the hosts differ from the file. It fails if one that should serve calls does not.
func (s *Setup) report(ctx context.Context, probes []probe, m *membership, o *outcome) error {
	if err := s.awaitGateways(ctx, probes, o); err != nil {
		return err
	}
	stale, err := s.updateNodes(probes)
	if err != nil {
		return err
	}
	var silent []int
	var down, copies []string
	for i, p := range probes {
		host := s.File.Hosts[i]
		if p.silent() {
			silent = append(silent, i)
		} else if exists(s.firstStart(i)) { // it runs from a copy
			copies = append(copies, s.Quote(s.nodeDir(i)))
		}
		switch problem := p.gatewayProblem(); {
		case slices.Contains(m.added, i):
		case p.silent():
			down = append(down, host)
			s.Log("%s does not answer: %s", host, status.Convert(p.err).Message())
		case problem != "":
			down = append(down, host)
			s.Log("%s serves no calls: %s", host, problem)
		case slices.ContainsFunc(p.status.GetGateways(), lacksPrices):
			o.incomplete = true
			s.Log("The gateway on %s has no prices yet.", host)
		case !p.reportsGateways():
			s.Log("The gateways on %s were not checked, because it runs an older version.", host)
		}
	}
	if len(copies) > 0 {
		s.Log("The hosts have their nodes' keys. Delete the unencrypted copies here: rm -r %s", strings.Join(copies, " "))
	}
	for _, member := range m.leaving {
		s.Log("The node at %s stays a voter until its replacement runs.", member.GetRaftAddr())
	}
	if len(silent) > 0 {
		s.printStart(silent)
	}
	if len(silent) > len(m.added) {
		s.Print("If a host is lost, write another in its place in `hosts`. If only its disk is, run setup with --replace HOST.")
	}
	if o.changes == 0 && !o.incomplete && !stale && len(down) == 0 && len(m.leaving) == 0 {
		s.explainMatch(o.kept)
	}
	s.printURLs()
	if len(down) > 0 {
		return fmt.Errorf("%w: %s", ErrHostDown, strings.Join(down, ", "))
	}
	return nil
}

func (s *Setup) explainMatch(kept int) {
	if kept == 0 {
		s.Log("Nothing to do: the cluster matches %s.", s.File.Path)
		return
	}
	s.Log("Nothing to do. The cluster differs from %s in the changes above, which setup keeps.", s.File.Path)
}

// awaitGateways gives the gateways of the running nodes time to start, and updates their probes.
func (s *Setup) awaitGateways(ctx context.Context, probes []probe, o *outcome) error {
	for i, start := 0, time.Now(); i < len(probes) && time.Since(start) < gatewayTimeout; {
		if p := probes[i]; p.gatewayProblem() == "" && (o.incomplete || !slices.ContainsFunc(p.status.GetGateways(), lacksPrices)) {
			i++
			continue
		}
		if err := ctxtime.Sleep(ctx, 250*time.Millisecond); err != nil {
			return err
		}
		probes[i] = s.probeAll(ctx, probes[i].addr)[0]
	}
	return nil
}
