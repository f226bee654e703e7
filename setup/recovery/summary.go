package recovery

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
)

// ErrNeeded means that a run cannot go on without the recovery file.
var ErrNeeded = errors.New("needs the recovery file")

// NeededFor returns the error of a run without the recovery file, which has changed nothing yet.
// description is the path of the set-up file.
func NeededFor(what, description string) error {
	return fmt.Errorf("%s %w; put your stored copy at %s, and run setup again", what, ErrNeeded, PathFor(description))
}

// Summary is what a run without the recovery file must know of it. It has no secret: creto.state and the
// ledger store it.
type Summary struct {
	Tenant    nhi.ID               `json:"tenant"`
	Authority nhi.ID               `json:"authority"`
	Gateway   nhi.ID               `json:"gateway"`
	Founders  []datadir.PeerConfig `json:"founders"`
	Voters    []string             `json:"voters,omitempty"`

	Restored    bool `json:"restored,omitempty"`
	NewDefaults bool `json:"new_defaults,omitempty"`
	OutageGrace bool `json:"outage_grace,omitempty"`

	Rotations int  `json:"rotations,omitempty"`
	Rotating  bool `json:"rotating,omitempty"`
	// KeySums has the SHA-256 of each of [Data.RotatedKeys]. Those keys are random, so nobody can guess them.
	KeySums map[string]string `json:"key_sums,omitempty"`

	// Restore identifies the ledger's last restore when the summary was made. A restore changes the file.
	Restore string `json:"restore"`
}

// FromSummary returns data without keys. The digest key and the CA certificates come from a node.
func FromSummary(s *Summary, digestKey, bundle []byte) Data {
	return Data{
		Tenant: s.Tenant, Authority: keyfile.Key{ID: s.Authority}, Gateway: keyfile.Key{ID: s.Gateway}, CACert: bundle,
		Founders: s.Founders, Voters: s.Voters, Restored: s.Restored, NewDefaults: s.NewDefaults, OutageGrace: s.OutageGrace,
		summary: s, digestKey: digestKey,
	}
}

// HasKeys reports whether the data is from the recovery file, and not from [FromSummary].
func (r *Data) HasKeys() bool { return r.summary == nil }

// Summarize returns the summary as of a restore. Data without keys returns the one that it is from.
func (r *Data) Summarize(restore string) (*Summary, error) {
	if !r.HasKeys() {
		return r.summary, nil
	}
	sums, err := r.RotatedKeySums()
	return &Summary{
		Tenant: r.Tenant, Authority: r.Authority.ID, Gateway: r.Gateway.ID, Founders: r.Founders, Voters: r.Voters,
		Restored: r.Restored, NewDefaults: r.NewDefaults, OutageGrace: r.OutageGrace,
		Rotations: len(r.Retired), Rotating: r.Rotation != nil, KeySums: sums, Restore: restore,
	}, err
}

// Rotations returns how many rotations have begun.
func (r *Data) Rotations() int {
	if r.HasKeys() {
		return len(r.Retired)
	}
	return r.summary.Rotations
}

// RotatedKeys returns the keys that a rotation gives the nodes, by their path in a node's directory. It
// returns none before the first rotation, or without the recovery file.
func (r *Data) RotatedKeys() (map[string][]byte, error) {
	if len(r.Retired) == 0 {
		return nil, nil
	}
	key, err := keyfile.EncodePlain(r.Gateway)
	return map[string][]byte{datadir.KEKFile: r.KEK, datadir.GatewayKeyFile: key, datadir.GatewayKeyFile + gateway.IDKeySuffix: r.idKey()}, err
}

// RotatedKeySums returns the SHA-256 of each rotated key, also without the recovery file.
func (r *Data) RotatedKeySums() (sums map[string]string, _ error) {
	if !r.HasKeys() {
		return r.summary.KeySums, nil
	}
	keys, err := r.RotatedKeys()
	if len(keys) > 0 {
		sums = map[string]string{}
	}
	for name, key := range keys {
		sums[name] = fmt.Sprintf("%x", sha256.Sum256(key))
	}
	return sums, err
}
