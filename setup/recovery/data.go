// Package recovery reads and writes the recovery file, which has the keys of a cluster from `creto setup`.
package recovery

import (
	"errors"
	"io"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	firstVersion = 1
	// rotatedVersion keeps release 0.5 from rewriting a file without its retired keys.
	rotatedVersion = 2
)

// Data is the content of the recovery file: every secret that exists outside the nodes.
type Data struct {
	Version   int                  `json:"version"`
	Tenant    nhi.ID               `json:"tenant"`
	Authority keyfile.Key          `json:"authority"`
	Admins    []keyfile.Key        `json:"admins"`  // two cluster admins
	Gateway   keyfile.Key          `json:"gateway"` // the gateway's service identity
	CACert    []byte               `json:"ca_cert"` // PEM
	CAKey     []byte               `json:"ca_key"`  // PEM
	KEK       []byte               `json:"kek"`
	Trust     string               `json:"trust"`             // verifies backups
	Founders  []datadir.PeerConfig `json:"founders"`          // the first nodes, or those of the last restore
	OldCAs    [][]byte             `json:"old_cas,omitempty"` // certificates and keys from before a restore
	Voters    []string             `json:"voters,omitempty"`  // gRPC addresses, if they are no longer the founders'
	// Restored is set by a restore, but not by one of release 0.5.
	Restored bool `json:"restored,omitempty"`
	// NewDefaults is set if the cluster was created after release 0.5, and so has accepted TLS 1.2 by default.
	NewDefaults bool `json:"new_defaults,omitempty"`
	// OutageGrace is set if the cluster was created after release 0.6, and so has let logins outlast an outage by default.
	OutageGrace bool `json:"outage_grace,omitempty"`
	// OldTrusts are the trust files of the clusters that restores have replaced, oldest first. They verify
	// what those clusters have archived.
	OldTrusts []string `json:"old_trusts,omitempty"`

	Retired []RetiredKeys `json:"retired,omitempty"` // oldest first
	// Rotation is set until the cluster has the keys above, and refuses the retired ones.
	Rotation *Rotation `json:"rotation,omitempty"`

	// These are set only by FromSummary.
	summary   *Summary
	digestKey []byte
}

// maxOldTrusts keeps the file well below its size limit.
const maxOldTrusts = 12

// ClusterTrusts returns the trust files of the running cluster and of the last maxOldTrusts before it.
func (r *Data) ClusterTrusts() []string {
	return slices.Compact(append(slices.Clone(r.OldTrusts), r.Trust))
}

// KeepTrust remembers the trust file of the cluster that a restore replaces.
func (r *Data) KeepTrust() {
	all := r.ClusterTrusts()
	r.OldTrusts = all[max(0, len(all)-maxOldTrusts):]
}

// TrustedCAs returns the certificates of the CAs that the nodes can be using, in PEM.
func (r *Data) TrustedCAs() []byte {
	if r.Rotation == nil {
		return r.CACert
	}
	return slices.Concat(r.Rotation.CACert, r.CACert)
}

// issuer returns the newest CA that every node trusts.
func (r *Data) issuer() (cert, key []byte) {
	if old := r.Rotation; old != nil && old.CACert != nil && !old.CAAdded {
		return old.CACert, old.CAKey
	}
	return r.CACert, r.CAKey
}

// VoterAddrs returns the gRPC addresses that the voters had at the last run, sorted.
func (r *Data) VoterAddrs() []string {
	addrs := slices.Clone(r.Voters)
	if len(addrs) == 0 {
		for _, p := range r.Founders {
			addrs = append(addrs, p.GRPC)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// NewData chooses the tenant's ID, and makes the authority's and the gateway's keys.
func NewData(random io.Reader) (*Data, error) {
	tenant, err1 := nhi.NewID(random)
	authority, err2 := newKey(random, "authority", tenant)
	gateway, err3 := newKey(random, "service", tenant)
	return &Data{
		Version: firstVersion, Tenant: tenant, Authority: authority, Gateway: gateway, NewDefaults: true, OutageGrace: true,
	}, errors.Join(err1, err2, err3)
}

func newKey(random io.Reader, role string, tenant nhi.ID) (keyfile.Key, error) {
	id, idErr := nhi.NewID(random)
	key, err := nhi.SuiteMLDSA65Ed25519.GenerateKey(random)
	if err != nil {
		return keyfile.Key{}, err
	}
	return keyfile.Key{Role: role, Tenant: tenant, ID: id, Suite: key.Public().Suite(), Seed: key.Seed()}, idErr
}
