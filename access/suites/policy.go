// Package suites moves a cluster's keys from one signature suite to another. It chooses the suite
// of new keys, rotates key files, lists what depends on a suite, and retires a suite.
package suites

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Policy says which suites a cluster accepts.
type Policy struct {
	MinKey       nhi.Suite // weakest suite of a new key
	MinSignature nhi.Suite // weakest suite of a key that signs
	Newest       nhi.Suite // strongest suite at the active feature level
}

// PolicyOf reads a server's policy. A server that sends none knows only the first suite.
func PolicyOf(p *cretov1.SuitePolicy) Policy {
	parse := func(name string) nhi.Suite {
		s, err := nhi.ParseSuite(cmp.Or(name, nhi.SuiteMLDSA65Ed25519.String()))
		if err != nil {
			return math.MaxUint8 // newer than this binary
		}
		return s
	}
	return Policy{parse(p.GetMinKey()), parse(p.GetMinSignature()), parse(p.GetNewest())}
}

// ReadPolicy asks for the cluster's policy as a caller with access to a tenant or to the system log.
func ReadPolicy(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (Policy, error) {
	r, err := cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	return PolicyOf(r.GetSuites()), err
}

// RefusedError reports a request that the cluster's policy does not allow. Nothing was changed.
type RefusedError struct{ Reason, Fix string }

func (e *RefusedError) Error() string { return e.Reason + "; " + e.Fix }

// ForNewKey returns the suite of a new key: want, or the weakest accepted suite if want is zero.
func (p Policy) ForNewKey(want nhi.Suite) (nhi.Suite, error) {
	switch s := cmp.Or(want, p.MinKey); {
	case !p.MinKey.Valid():
		return 0, &RefusedError{"the cluster requires a signature suite that this version lacks", "upgrade creto"}
	case s < p.MinKey:
		return 0, &RefusedError{fmt.Sprintf("the cluster accepts no new keys of suite %s", s), fmt.Sprintf("use %s", p.MinKey)}
	case s > p.Newest:
		return 0, &RefusedError{fmt.Sprintf("suite %s is not available at the cluster's feature level", s),
			"upgrade every node, then run `creto cluster finalize`"}
	default:
		return s, nil
	}
}

// ForRotation is ForNewKey for a key that replaces one of the current suite.
func (p Policy) ForRotation(current, want nhi.Suite) (nhi.Suite, error) {
	if want != 0 && want < current {
		return 0, &RefusedError{fmt.Sprintf("a key of suite %s cannot be replaced by the weaker %s", current, want), "omit --suite"}
	}
	return p.ForNewKey(cmp.Or(want, max(current, p.MinKey)))
}

// ForNewKey reads the cluster's policy and returns the suite of a new key; see [Policy.ForNewKey].
func ForNewKey(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, want nhi.Suite) (nhi.Suite, error) {
	p, err := ReadPolicy(ctx, conn, tenant)
	if err != nil {
		return 0, err
	}
	return p.ForNewKey(want)
}

// GenerateKey generates a key of the suite that [ForNewKey] returns.
func GenerateKey(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, want nhi.Suite) (*nhi.PrivateKey, error) {
	s, err := ForNewKey(ctx, conn, tenant, want)
	if err != nil {
		return nil, err
	}
	return s.GenerateKey(rand.Reader)
}
