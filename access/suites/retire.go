package suites

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Dependents returns a tenant's unrevoked identities whose key or delegations use a suite. For the
// zero tenant it returns the admins, nodes and tenant authorities.
func Dependents(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, suite nhi.Suite) ([]*cretov1.Identity, error) {
	types := []string{""}
	if tenant.IsZero() {
		types = append(types, registry.Authority.String())
	}
	var all []*cretov1.Identity
	for _, typ := range types {
		req := &cretov1.ListIdentitiesRequest{Tenant: tenant[:], Type: typ, PageSize: 500, DependsOnSuite: suite.String()}
		found, err := paging.All(ctx, cretov1.NewIdentityServiceClient(conn).ListIdentities, req, (*cretov1.ListIdentitiesResponse).GetIdentities)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// Retirement describes how far to retire a suite.
type Retirement struct {
	Suite          nhi.Suite
	NewKeysOnly    bool // existing keys keep signing
	LockOutTenants bool // proceed although tenant authorities still use the suite
}

// LockoutError reports the admins, nodes and tenant authorities that still use a suite.
type LockoutError struct {
	Suite nhi.Suite
	Left  []*cretov1.Identity
}

func (e *LockoutError) Error() string {
	return fmt.Sprintf("cannot retire suite %s: it would lock out admins, nodes or tenant authorities (%d left)", e.Suite, len(e.Left))
}

// Retire raises the cluster's minimum above a suite. It is safe to repeat after an interruption.
func Retire(ctx context.Context, conn grpc.ClientConnInterface, admin *creto.Agent, r Retirement) error {
	next := r.Suite + 1
	if !next.Valid() {
		return &RefusedError{fmt.Sprintf("suite %s is the strongest and cannot be retired", r.Suite), "see `creto suite list`"}
	}
	p, err := ReadPolicy(ctx, conn, nhi.ID{})
	if err != nil || p.MinSignature >= next {
		return err
	}
	if p.MinKey < next {
		if _, err := p.ForNewKey(next); err != nil {
			return err
		}
		if err := r.checkLockout(ctx, conn); err != nil {
			return err
		}
		if err := raise(ctx, admin, registry.ClassKey, next); err != nil {
			return err
		}
	}
	if r.NewKeysOnly {
		return nil
	}
	// No key of the suite can be registered any more, so this result stays true.
	if err := r.checkLockout(ctx, conn); err != nil {
		return err
	}
	// The minimum for events also covers approvals, policies and attestations. It comes last
	// because it marks the retirement as complete.
	for _, class := range []registry.ObjectClass{registry.ClassNode, registry.ClassDelegation, registry.ClassEvent} {
		if err := raise(ctx, admin, class, next); err != nil {
			return err
		}
	}
	return nil
}

func (r Retirement) checkLockout(ctx context.Context, conn grpc.ClientConnInterface) error {
	if r.NewKeysOnly {
		return nil
	}
	left, err := Dependents(ctx, conn, nhi.ID{}, r.Suite)
	left = slices.DeleteFunc(left, func(id *cretov1.Identity) bool { return r.LockOutTenants && id.GetAuthorityOf() != nil })
	if len(left) > 0 {
		return &LockoutError{r.Suite, left}
	}
	return err
}

// raise raises the minimum of one class, unless an earlier attempt has done so.
func raise(ctx context.Context, admin *creto.Agent, class registry.ObjectClass, suite nhi.Suite) error {
	body, err := (&registry.MinSuiteBody{Class: class, Suite: suite}).Encode()
	if err != nil {
		return err
	}
	_, err = admin.Do(ctx, registry.KindMinSuite, body)
	if refused, ok := errors.AsType[*creto.RefusedError](err); ok {
		var why registry.Refusal
		if canon.Unmarshal(refused.Result.Detail, &why) == nil && why.Code == registry.CodeDowngrade {
			return nil
		}
	}
	return err
}
