package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/tenant"
)

// rotation replaces the recovery file's keys.
//
// It first writes all new keys to the recovery file, so no interruption can lose one. Every
// later run then moves the cluster to the file's keys, as does the first run after a restore:
//
//  1. The ledger gets the new signing keys. Only the gateway's old key stays valid.
//  2. The nodes restart with the new gateway key, and with both key-encryption keys.
//  3. The old gateway key is revoked, and the record keys are wrapped again.
//  4. The nodes trust the new CA. After a question, they get their certificates from it.
//  5. The nodes restart without the old key-encryption key, which also renews their connections.
//  6. The old CA is retired. That closes the connections that use it, and none is left.
type rotation struct{ *cluster }

func rotationPart(name string) consent.ID { return consent.ID{Verb: consent.Rotate, Object: name} }

// plan returns the lines for a new rotation.
func (s rotation) plan() ([]consent.Change, error) {
	plan := []consent.Change{
		rotationPart("passphrase").Describe("set a new passphrase"),
		rotationPart("signing keys").Describe("replace the keys of the authority, both cluster admins and the gateway"),
		rotationPart("CA").Describe("replace the CA"),
	}
	restarts := consent.ID{Verb: consent.Rotate, Object: "nodes", Effect: consent.Restart}
	if s.File.OwnsKEK() {
		return append(plan,
			rotationPart("key-encryption key").Describe("replace the key-encryption key"),
			restarts.Describe("restart each node twice, one at a time")), nil
	}
	return append(plan, restarts.Describe("restart each node, one at a time")), nil
}

func (s rotation) askPassphrase() (string, error) {
	passphrase, err := s.NewPassphrase("new passphrase for " + s.recovery.Path)
	if err == nil && passphrase == s.recovery.Passphrase {
		err = errors.New("the new passphrase is the current one; choose another")
	}
	return passphrase, err
}

// begin saves new keys under the new passphrase, and takes step 1.
func (s rotation) begin(ctx context.Context, passphrase string) error {
	next := *s.recovery // so that a failure leaves the run with the keys that the file has
	next.Admins = slices.Clone(next.Admins)
	next.Passphrase = passphrase
	if err := next.ReplaceKeys(s.recovery.CA.TrustDomain(), s.File.OwnsKEK()); err != nil {
		return err
	}
	if err := next.Save(); err != nil {
		return err
	}
	*s.recovery = next
	s.restartsConfirmed = true
	s.Log("%s now has the new keys and the new passphrase. Store a copy now. If this run stops, run setup again with that passphrase.", s.recovery.Path)
	return s.rotateSigningKeys(ctx)
}

// resume does what must come before any other change.
func (s rotation) resume(ctx context.Context) error {
	s.Log("Continuing the rotation to the keys in %s.", s.recovery.Path)
	if err := s.rotateSigningKeys(ctx); err != nil || s.requireUpdated() != nil {
		return err
	}
	return s.rewrap(ctx) // after a restore with a later keyring, the nodes lack the backup's current key
}

// errRotationWaits means that the user must do something before the next run.
var errRotationWaits = errors.New("the rotation is not finished, so an old copy of the recovery file still has access")

// finish takes steps 3 to 6.
func (s rotation) finish(ctx context.Context) error {
	r := s.recovery.Rotation
	s.hosts.Observe(ctx)
	if err := s.requireUpdated(); err != nil {
		return err
	}
	if err := errors.Join(s.revokeGatewayKeys(ctx), s.rewrap(ctx)); err != nil {
		return err
	}
	if r.CACert != nil && !r.CAActive {
		if err := s.activateCA(ctx); err != nil {
			return err
		}
	}
	r.KEKs, r.CAActive = nil, true
	if err := s.recovery.Save(); err != nil {
		return err
	}
	s.hosts.Observe(ctx)
	if err := s.updateHosts(ctx); err != nil {
		return err
	}
	if err := s.requireUpdated(); err != nil {
		return err
	}
	var err error
	if r.CACert != nil {
		err = s.retireCA(ctx)
	} else { // a restore has also brought back the admins and tokens that were removed since the backup
		_, err = s.printLeftovers(ctx)
	}
	if err != nil {
		return err
	}
	if err := backups(s).writeAfterRotation(ctx); err != nil {
		return err
	}
	s.recovery.Rotation = nil
	s.changes++
	if err := s.recovery.Save(); err != nil {
		return err
	}
	s.explainRotated()
	return nil
}

// requireUpdated returns nil if the hosts are the cluster's only members, and run with their settings.
func (s rotation) requireUpdated() error {
	needs, err := s.hosts.Needs()
	if err != nil {
		return err
	}
	for i, p := range s.hosts.Probes {
		if action := needs[i].Action; action == hosts.Start || action == hosts.Update || p.Leads() && len(p.Status.GetMembers()) != len(needs) {
			return fmt.Errorf("%w; once every node runs and is updated, run setup again", errRotationWaits)
		}
	}
	return nil
}

func (s rotation) explainRotated() {
	s.Print("The rotation is finished: the cluster refuses the old signing keys and the old CA. Replace your stored copy of %s.", s.recovery.Path)
	s.Print("An old copy can still read and restore the backups from before the rotation, with their names, tool arguments and secrets.")
	s.Print("End its holder's access to the hosts and the buckets, and replace the keys and passwords that %s names.", s.File.Path)
	if !s.File.OwnsKEK() {
		s.Print("The key-encryption keys in node.keks were not replaced. See `creto kek --help`.")
	}
}

// printLeftovers also returns the names of the tenant's services.
func (s rotation) printLeftovers(ctx context.Context) (services []string, _ error) {
	var lines []string
	err := s.atLeader(ctx, "a leader", func(l *leaderConn) (err error) {
		lines, services, err = tenant.Leftovers(ctx, tenant.Config{Recovery: &s.recovery.Data, Cluster: s.hosts.ClientOptions(l.Addr)})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list what the old keys created: %w", err)
	}
	s.Print("These admins and tokens come from the old keys, and stay valid. Remove those that you do not know:")
	for _, line := range lines {
		s.Print("  %s", line)
	}
	s.Print("For those commands, run setup with `--export keys`, and set CRETO_CONFIG=keys/authority/config.yaml.")
	s.Print("For all that the authority has signed, including invitations, run `creto event list --agent %s`.", s.recovery.Authority.ID)
	return services, nil
}
