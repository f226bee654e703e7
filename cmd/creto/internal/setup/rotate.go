package setup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// A rotation first writes all new keys to the recovery file, so no interruption can lose one. Every
// later run then moves the cluster to the file's keys, as does the first run after a restore:
//
//  1. The ledger gets the new signing keys. Only the gateway's old key stays valid.
//  2. The nodes restart with the new gateway key, and with both key-encryption keys.
//  3. The old gateway key is revoked, and the record keys are wrapped again.
//  4. The nodes trust the new CA. After a question, they get their certificates from it.
//  5. The nodes restart without the old key-encryption key, which also renews their connections.
//  6. The old CA is retired. That closes the connections that use it, and none is left.

// RetiredKeys are those that one rotation replaced. Backups from before it need them.
type RetiredKeys struct {
	Signing []keyfile.Key `json:"signing"`
	KEK     []byte        `json:"kek,omitempty"`
}

// Rotation is what the cluster still needs of the old keys.
type Rotation struct {
	KEKs [][]byte `json:"keks,omitempty"`
	// The old CA. There is none after a restore, which makes a new one.
	CACert []byte `json:"ca_cert,omitempty"`
	CAKey  []byte `json:"ca_key,omitempty"`
	// These say that every node trusts the new CA, and that it has a certificate from it.
	CAAdded  bool `json:"ca_added,omitempty"`
	CAActive bool `json:"ca_active,omitempty"`
}

// keysOf returns all keys that an identity has had, newest first.
func (r *Recovery) keysOf(current keyfile.Key) []keyfile.Key {
	keys := []keyfile.Key{current}
	for _, retired := range slices.Backward(r.Retired) {
		for _, key := range retired.Signing {
			if key.ID == current.ID {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// replaceKeys retires the keys in r, and makes new ones.
func (r *Recovery) replaceKeys(trustDomain string, withKEK bool) error {
	var retired RetiredKeys
	for _, key := range []*keyfile.Key{&r.Authority, &r.Admins[0], &r.Admins[1], &r.Gateway} {
		next, err := key.Suite.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		retired.Signing = append(retired.Signing, *key)
		key.Seed = next.Seed()
	}
	r.Rotation = &Rotation{CACert: r.CACert, CAKey: r.CAKey}
	if withKEK {
		retired.KEK, r.Rotation.KEKs = r.KEK, [][]byte{r.KEK}
		r.KEK = make([]byte, len(r.KEK))
		rand.Read(r.KEK) // never fails
	}
	r.Version, r.Retired = rotatedVersion, append(r.Retired, retired)
	ca, err := spiffe.NewCA(rand.Reader, trustDomain, time.Now())
	if err != nil {
		return err
	}
	r.CACert, r.CAKey, err = ca.PEM()
	return err
}

// beginRotation asks for a new passphrase, and saves the new keys under it.
func (s *Setup) beginRotation(probes []probe, o *outcome) error {
	if i := slices.IndexFunc(probes, probe.runsRelease5); i >= 0 {
		return fmt.Errorf("%s runs an older version; upgrade the hosts before you rotate", s.File.Hosts[i])
	}
	plan := []string{"set a new passphrase", "replace the keys of the authority, both cluster admins and the gateway", "replace the CA"}
	if s.File.ownsKEK() {
		plan = append(plan, "replace the key-encryption key", "restart each node twice, one at a time")
	} else {
		plan = append(plan, "restart each node, one at a time")
	}
	if err := s.confirm(plan, o); err != nil {
		return err
	}
	passphrase, err := s.NewPassphrase("new passphrase for " + s.recoveryPath)
	if err != nil {
		return err
	}
	if passphrase == s.passphrase {
		return errors.New("the new passphrase is the current one; choose another")
	}
	if err := s.recovery.replaceKeys(s.ca.TrustDomain(), s.File.ownsKEK()); err != nil {
		return err
	}
	if err := s.recovery.replace(s.recoveryPath, passphrase); err != nil {
		return err
	}
	s.passphrase, o.restartsConfirmed = passphrase, true
	s.Log("%s now has the new keys and the new passphrase. Store a copy now. If this run stops, run setup again with that passphrase.", s.recoveryPath)
	return s.loadKeys()
}

// resumeRotation does what must come before any other change.
func (s *Setup) resumeRotation(ctx context.Context, probes []probe) error {
	s.Log("Continuing the rotation to the keys in %s.", s.recoveryPath)
	if err := s.rotateSigningKeys(ctx); err != nil || s.requireUpdated(probes) != nil {
		return err
	}
	return s.rewrap(ctx) // after a restore with a later keyring, the nodes lack the backup's current key
}

// errRotationWaits means that the user must do something before the next run.
var errRotationWaits = errors.New("the rotation is not finished, so an old copy of the recovery file still has access")

// finishRotation takes steps 3 to 6.
func (s *Setup) finishRotation(ctx context.Context, probes []probe, o *outcome) error {
	r := s.recovery.Rotation
	copy(probes, s.probe(ctx))
	if err := s.requireUpdated(probes); err != nil {
		return err
	}
	if err := errors.Join(s.revokeGatewayKeys(ctx), s.rewrap(ctx)); err != nil {
		return err
	}
	if r.CACert != nil && !r.CAActive {
		if err := s.activateCA(ctx, o); err != nil {
			return err
		}
	}
	r.KEKs, r.CAActive = nil, true
	if err := s.saveProgress(); err != nil {
		return err
	}
	if err := s.updateHosts(ctx, probes, o); err != nil {
		return err
	}
	if err := s.requireUpdated(probes); err != nil {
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
	if err := s.backUpAfterRotation(ctx); err != nil {
		return err
	}
	s.recovery.Rotation = nil
	o.changes++
	if err := s.saveProgress(); err != nil {
		return err
	}
	s.explainRotated()
	return nil
}

// saveProgress writes the recovery file, and connects as the rotation's state requires.
func (s *Setup) saveProgress() error {
	return errors.Join(s.recovery.replace(s.recoveryPath, s.passphrase), s.loadKeys())
}

// requireUpdated returns nil if the hosts are the cluster's only members, and run with their settings.
func (s *Setup) requireUpdated(probes []probe) error {
	for i, p := range probes {
		files, err := s.settings(i)
		if err != nil {
			return err
		}
		if p.configSum != files.sum() || p.leads() && len(p.status.GetMembers()) != len(probes) {
			return fmt.Errorf("%w; once every node runs and is updated, run setup again", errRotationWaits)
		}
	}
	return nil
}

func (s *Setup) explainRotated() {
	s.Print("The rotation is finished: the cluster refuses the old signing keys and the old CA. Replace your stored copy of %s.", s.recoveryPath)
	s.Print("An old copy can still read and restore the backups from before the rotation, with their names, tool arguments and secrets.")
	s.Print("End its holder's access to the hosts and the buckets, and replace the keys and passwords that %s names.", s.File.Path)
	if !s.File.ownsKEK() {
		s.Print("The key-encryption keys in node.keks were not replaced. See `creto kek --help`.")
	}
}
