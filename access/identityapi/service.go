// Package identityapi answers queries about a tenant, its identities, keys, delegations and tokens.
package identityapi

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxIdentityScan bounds the identities one page looks at.
const maxIdentityScan = 5000

// Reads opens a tenant's state.
type Reads interface {
	Snapshot(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error
	// Changed returns a channel that is closed when the node next applies a command.
	Changed(ctx context.Context, tenant nhi.ID) <-chan struct{}
}

// Lister lists the part of the registry that a member may see.
type Lister interface {
	ListIdentities(v registry.View, after nhi.ID, limit int, asOf uint64) []*registry.Identity
	ListTokens(v registry.View, after nhi.Digest, limit int, asOf uint64) []*registry.Token
}

// Service implements IdentityService, and ListTokens of GatewayService. The caller is authorized before
// a method runs.
type Service struct {
	cretov1.UnsafeIdentityServiceServer
	Reads  Reads
	Now    func() int64 // the ledger's clock, in Unix nanoseconds
	Roster func(ctx context.Context, tenant nhi.ID) (names.Roster, error)
	// Viewer reports whether the caller may see only their own data. member is nil except for a member.
	Viewer func(ctx context.Context) (member Lister, ownOnly bool)
	// AddLimits adds a tenant's rate limits to a response.
	AddLimits func(snap *ledger.Snapshot, tenant nhi.ID, resp *cretov1.GetTenantResponse) error
	// AddPolicy adds the policy for a request's identity, and the teams that it reads.
	AddPolicy func(v ledger.View, req *cretov1.GetAuthorityRequest, resp *cretov1.GetAuthorityResponse)
}

// read calls fn with the registry's view of a tenant as of an index, which may not lie ahead.
func (i *Service) read(ctx context.Context, tenant []byte, asOf *uint64, c cretov1.Consistency, fn func(t ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error) error {
	return i.Reads.Snapshot(ctx, nhi.ID(tenant), c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		at := v.NextIndex()
		if asOf != nil {
			if *asOf > at {
				return status.Errorf(codes.InvalidArgument, "as_of_index %d exceeds the log size %d", *asOf, at)
			}
			at = *asOf
		}
		return fn(t, v, at, info)
	})
}

// missing turns the registry's refusals into what a caller sees.
func missing(err error) error {
	if _, ok := errors.AsType[*registry.Error](err); ok {
		return status.Error(codes.NotFound, "not found")
	}
	return err
}

// GetTenant implements cretov1.IdentityServiceServer.
func (i *Service) GetTenant(ctx context.Context, req *cretov1.GetTenantRequest) (*cretov1.GetTenantResponse, error) {
	resp := new(cretov1.GetTenantResponse)
	err := i.Reads.Snapshot(ctx, nhi.ID(req.GetTenant()), cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		g, id := snap.Genesis(), snap.LedgerID()
		*resp = cretov1.GetTenantResponse{
			Tenant: t.ID[:], Slot: t.Slot, Zone: t.Zone, LedgerId: id[:], Origin: verify.TenantOrigin(g.Cluster, t.ID),
			TrustDomain: g.TrustDomain, Test: g.Test, ActiveLevel: snap.Active(), Read: info,
		}
		if t.Slot != ledger.SystemSlot {
			resp.AuthorityId, resp.AuthorityKeyId = t.AuthorityID[:], t.AuthorityKey[:]
		}
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		resp.Strict, resp.StrictTime, resp.DelegatedAdmin = ledger.StrictAccess(v), t.Strict, ledger.DelegatedAdmin(v)
		resp.MemberDefault = ledger.MemberDefault(v)
		if resp.Suites, err = SuitePolicy(snap); err != nil {
			return err
		}
		return i.AddLimits(snap, t.ID, resp)
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// IdentityMessage describes an identity without its name.
func IdentityMessage(v ledger.View, id *registry.Identity) *cretov1.Identity {
	m := &cretov1.Identity{
		Id: id.ID[:], Type: id.Type.String(), Status: id.Status.String(), KeyId: id.Key[:], SinceIndex: id.Since,
		CompromisedSinceNs: id.CompromisedSince, RegisteredIndex: id.Registered,
	}
	if k, err := registry.ResolveKey(ledger.RegistryView(v), id.Key, v.NextIndex()); err == nil {
		m.Suite = k.Suite.String()
	}
	if r := registry.RegistrationOf(ledger.RegistryView(v), id.ID); !r.By.IsZero() {
		m.RegisteredBy, m.Unconfirmed = r.By[:], r.Unconfirmed
	}
	for _, r := range ledger.RolesOf(v, id).Roles() {
		m.Roles = append(m.Roles, r.String())
	}
	return m
}

// GetIdentity implements cretov1.IdentityServiceServer.
func (i *Service) GetIdentity(ctx context.Context, req *cretov1.GetIdentityRequest) (*cretov1.GetIdentityResponse, error) {
	resp := new(cretov1.GetIdentityResponse)
	err := i.read(ctx, req.GetTenant(), req.AsOfIndex, req.GetConsistency(), func(_ ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error {
		id, err := registry.ResolveIdentity(ledger.RegistryView(v), nhi.ID(req.GetId()), asOf)
		if err != nil {
			return missing(err)
		}
		resp.Identity, resp.Read = IdentityMessage(v, id), info
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// ListIdentities implements cretov1.IdentityServiceServer.
func (i *Service) ListIdentities(ctx context.Context, req *cretov1.ListIdentitiesRequest) (*cretov1.ListIdentitiesResponse, error) {
	var want registry.Type
	if req.GetType() != "" {
		var ok bool
		if want, ok = registry.ParseType(req.GetType()); !ok {
			return nil, status.Errorf(codes.InvalidArgument, "type %q is unknown", req.GetType())
		}
	}
	var after nhi.ID
	if req.GetCursor() != "" {
		b, err := base64.RawURLEncoding.Strict().DecodeString(req.GetCursor())
		if err != nil || len(b) != len(after) {
			return nil, rpcarg.ErrCursor
		}
		after = nhi.ID(b)
	}
	size := int(req.GetPageSize())
	if size == 0 {
		size = 100
	}
	var suite nhi.Suite
	if name := req.GetDependsOnSuite(); name != "" && suite.UnmarshalText([]byte(name)) != nil {
		return nil, status.Errorf(codes.InvalidArgument, "suite %q is unknown", name)
	}
	list := registry.ListIdentities
	member, ownOnly := i.Viewer(ctx)
	if member != nil {
		list = member.ListIdentities
	}
	resp := new(cretov1.ListIdentitiesResponse)
	if suite != 0 && want == registry.Authority && nhi.ID(req.GetTenant()).IsZero() {
		return resp, i.Reads.Snapshot(ctx, nhi.ID(req.GetTenant()), cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(snap *ledger.Snapshot, _ ledger.Tenant, info *cretov1.ReadInfo) error {
			resp.Read = info
			return listAuthorities(snap, suite, after, size, resp)
		})
	}
	if (want == registry.Human || want == registry.Agent) && suite == 0 && len(req.GetRegisteredBy()) == 0 && !ownOnly {
		// The tables also answer while names cannot be decrypted.
		if roster, err := i.Roster(ctx, nhi.ID(req.GetTenant())); err == nil {
			return listFromRoster(roster, want.String(), after, size), nil
		}
	}
	err := i.read(ctx, req.GetTenant(), nil, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error {
		resp.Read = info
		for scanned := 0; scanned < maxIdentityScan; {
			ids := list(ledger.RegistryView(v), after, size, asOf)
			for _, id := range ids {
				after = id.ID
				scanned++
				if want != 0 && id.Type != want {
					continue
				}
				m := IdentityMessage(v, id)
				if by := req.GetRegisteredBy(); len(by) > 0 && !bytes.Equal(by, m.GetRegisteredBy()) {
					continue
				}
				if suite != 0 && !dependsOn(v, id, m, suite, max(info.GetTimeNs(), i.Now())) {
					continue
				}
				resp.Identities = append(resp.Identities, m)
				if len(resp.Identities) == size {
					resp.NextCursor = base64.RawURLEncoding.EncodeToString(after[:])
					return nil
				}
			}
			if len(ids) < size {
				return nil
			}
		}
		resp.NextCursor = base64.RawURLEncoding.EncodeToString(after[:])
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// GetKey implements cretov1.IdentityServiceServer.
func (i *Service) GetKey(ctx context.Context, req *cretov1.GetKeyRequest) (*cretov1.GetKeyResponse, error) {
	resp := new(cretov1.GetKeyResponse)
	err := i.read(ctx, req.GetTenant(), req.AsOfIndex, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error {
		k, err := registry.ResolveKey(ledger.RegistryView(v), nhi.KeyID(req.GetKeyId()), asOf)
		if err != nil {
			return missing(err)
		}
		*resp = cretov1.GetKeyResponse{
			KeyId: k.ID[:], Owner: k.Owner[:], Suite: k.Suite.String(), PublicKey: k.Public, RegisteredIndex: k.From,
			RevokedIndex: k.RevokedAt, UntilNs: k.Until, Read: info,
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// GetChain implements cretov1.IdentityServiceServer.
// mayBeRecordedAgain reports whether a restore has written a leaf, or could have if the node no longer has it.
func mayBeRecordedAgain(v ledger.View, index uint64) bool {
	if _, restored := ledger.LastRestore(v); !restored {
		return false
	}
	recorded, ok := v.Leaf(index)
	if !ok {
		return true
	}
	_, again := nhi.LostUsageIndex(recorded.Leaf.Token)
	return again
}

func (i *Service) GetChain(ctx context.Context, req *cretov1.GetChainRequest) (*cretov1.GetChainResponse, error) {
	resp := new(cretov1.GetChainResponse)
	err := i.read(ctx, req.GetTenant(), req.AsOfIndex, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error {
		rv := ledger.RegistryView(v)
		records, err := registry.Walk(rv, nhi.LinkID(req.GetLinkId()), asOf)
		if err != nil {
			return missing(err)
		}
		resp.Read = info
		for _, r := range records {
			m := &cretov1.Link{
				LinkId: r.ID[:], Issuer: r.Link.Issuer[:], Subject: r.Link.Subject[:], Depth: uint32(r.Link.Depth),
				NotBeforeMs: r.Link.NotBefore, ExpiresMs: r.Link.Expires, Body: r.Body, RegisteredIndex: r.Registered,
			}
			if !r.Link.Parent.IsZero() {
				m.Parent = r.Link.Parent[:]
			}
			if t, ok := registry.LinkTombstone(rv, r.ID, asOf); ok {
				m.RevokedIndex, m.RevokedByRestore = t.Index, mayBeRecordedAgain(v, t.Index)
			}
			resp.Links = append(resp.Links, m)
		}
		chain, err := registry.ResolveChain(rv, nhi.LinkID(req.GetLinkId()), asOf)
		if err == nil {
			err = chain.Live(max(info.GetTimeNs(), i.Now()))
		}
		resp.Live = err == nil
		if err != nil {
			resp.Reason = registry.CodeOf(err).String()
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// listFromRoster returns a page of the identities of one type.
func listFromRoster(roster names.Roster, typ string, after nhi.ID, size int) *cretov1.ListIdentitiesResponse {
	resp := &cretov1.ListIdentitiesResponse{Read: roster.Read}
	for _, p := range roster.After(after) {
		if p.Type == typ {
			resp.Identities = append(resp.Identities, p.Identity)
		}
		if len(resp.Identities) == size {
			resp.NextCursor = base64.RawURLEncoding.EncodeToString(p.ID[:])
			break
		}
	}
	return resp
}
