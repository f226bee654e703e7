package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// outcome is what a run has found and done.
type outcome struct {
	changes    int  // that it has made
	kept       int  // changes from the console or CLI that differ from the file
	incomplete bool // a part of the file is not in effect yet

	sandboxesWait bool     // a sandbox host has not started its new directory
	sandboxesDown []string // sandbox hosts

	restartsConfirmed bool            // as part of a rotation
	printed           map[string]bool // about the tenant, which a run can apply twice
}

// converge changes a running cluster.
func (s *Setup) converge(ctx context.Context, probes []probe) error {
	o := &outcome{printed: map[string]bool{}}
	leader, err := s.awaitReady(ctx, probes, o)
	if err != nil {
		return err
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
	if s.Finalize && s.Package == "" { // first, because the file can need the new level
		if _, err := s.finalize(ctx, probes, o); err != nil {
			return err
		}
	}
	if err := s.applyKeysAndTenant(ctx, probes, leader, o); err != nil {
		return err
	}
	if members, err = s.changeMembers(ctx, probes, members, o); err != nil {
		return err
	}

	// What has changed so far needs its backup, also if a host fails.
	hostsErr := s.changeHosts(ctx, probes, o)
	if s.recovery.Rotation != nil && !errors.Is(hostsErr, errRotationWaits) {
		s.Log("warning: %v. Run setup again, with the new passphrase.", errRotationWaits)
	}
	if ctx.Err() != nil {
		return errors.Join(cmp.Or(hostsErr, ctx.Err()), s.oweBackup())
	}
	o.incomplete = o.incomplete || hostsErr != nil
	if leader, err = s.awaitLeader(ctx, probes); err != nil {
		return errors.Join(hostsErr, err)
	}
	if err := s.saveTrust(ctx, leader); err != nil {
		return errors.Join(hostsErr, err)
	}
	s.reportBuckets(ctx, probes, o)
	s.reportArchive(leader.status.GetArchive(), o)
	backupErr := s.backUp(ctx, leader.status.GetRemoteBackup(), o)
	return errors.Join(hostsErr, s.report(ctx, probes, members, o), backupErr)
}

// awaitReady returns the leader. With --ssh, it starts and updates the nodes of a cluster that is not ready.
func (s *Setup) awaitReady(ctx context.Context, probes []probe, o *outcome) (probe, error) {
	leader, err := s.awaitLeader(ctx, probes)
	if err != nil && s.SSH {
		if err := s.updateHosts(ctx, probes, o); err != nil {
			return probe{}, err
		}
		if o.changes > 0 {
			leader, err = s.awaitLeader(ctx, probes)
		}
	}
	if err != nil {
		return probe{}, s.explainNotReady(probes, err)
	}
	return leader, nil
}

// applyKeysAndTenant applies the tenant, and takes the first step of a rotation.
func (s *Setup) applyKeysAndTenant(ctx context.Context, probes []probe, leader probe, o *outcome) error {
	if s.recovery.Rotation != nil {
		if err := s.resumeRotation(ctx, probes); err != nil {
			return err
		}
		return s.applyTenant(ctx, leader, o)
	}
	if err := s.applyTenant(ctx, leader, o); err != nil || !s.Rotate {
		return err
	}
	if err := s.beginRotation(probes, o); err != nil {
		return err
	}
	return s.rotateSigningKeys(ctx)
}

// changeMembers applies a plan. With --ssh, it also starts the new nodes, and returns the plan that
// has then given them their votes.
func (s *Setup) changeMembers(ctx context.Context, probes []probe, m *membership, o *outcome) (*membership, error) {
	unwritten := slices.DeleteFunc(slices.Clone(m.added), func(i int) bool { return exists(s.nodeDir(i)) })
	if err := s.checkEmptyHosts(ctx, unwritten); err != nil {
		return nil, err
	}
	if err := s.applyMembers(ctx, m, o); err != nil || !s.SSH {
		return m, err
	}
	leader, err := s.awaitLeader(ctx, probes)
	if err != nil {
		return nil, err
	}
	if err := s.removeCopies(probes); err != nil {
		return nil, err
	}
	if started, err := s.startJoined(ctx, probes, leader, o); err != nil || !started {
		return m, err
	}
	if leader, err = s.awaitLeader(ctx, probes); err != nil {
		return nil, err
	}
	s.Replace = "" // that host now has its new node
	if m, err = s.planMembers(probes, leader); err != nil {
		return nil, err
	}
	return m, s.applyMembers(ctx, m, o)
}

// changeHosts updates the hosts, and takes the steps that need all of them updated.
func (s *Setup) changeHosts(ctx context.Context, probes []probe, o *outcome) error {
	if err := s.changeSandboxHosts(ctx, o); err != nil { // first, because a rotation waits for every sandbox node
		return err
	}
	if s.SSH { // a gateway that is still starting needs no new files
		if err := s.awaitGateways(ctx, probes, o); err != nil {
			return err
		}
	}
	if err := s.updateHosts(ctx, probes, o); err != nil {
		return err
	}
	if s.recovery.Rotation != nil {
		if err := s.finishRotation(ctx, probes, o); err != nil {
			return err
		}
	}
	if raised, err := s.finalize(ctx, probes, o); err != nil || !raised {
		return err
	}
	leader, err := s.awaitLeader(ctx, probes)
	if err != nil {
		return err
	}
	return s.applyTenant(ctx, leader, o) // parts of the file may have waited for the new level
}

// explainNotReady is for a cluster without a leader or certified time. A new setting may be what it needs.
func (s *Setup) explainNotReady(probes []probe, cause error) error {
	s.explainSilence(probes)
	stale, err := s.updateNodes(probes)
	if stale && !s.SSH {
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
	if err := s.Confirm(); err != nil {
		return err
	}
	o.changes += len(changes)
	return nil
}

func (s *Setup) applyTenant(ctx context.Context, leader probe, o *outcome) error {
	o.kept, o.incomplete = 0, false
	printOnce := func(line string) {
		if !o.printed[line] {
			o.printed[line] = true
			s.Print("%s", line)
		}
	}
	return ApplyTenant(ctx, TenantConfig{
		File: s.File, Recovery: s.recovery, Prices: s.prices, Cluster: s.clientOptions(leader.addr),
		Confirm: func(changes []string) error { return s.confirm(changes, o) },
		Print:   printOnce,
		Kept: func(line string) {
			o.kept++
			printOnce(line)
		},
		Incomplete: func(line string) {
			o.incomplete = true
			printOnce(line)
		},
	})
}

func (s *Setup) applyMembers(ctx context.Context, m *membership, o *outcome) error {
	if len(m.steps) == 0 {
		return nil
	}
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
