package identityapi

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// authorityLook is how often a call that waits for other authority looks whether there is any.
const authorityLook = 100 * time.Millisecond

// GetAuthority returns what decides about an identity's actions. A call that knows it already waits for something new; what it is
// answered is linearizable in any case, so the caller may count on it from when it asked.
func (i *Service) GetAuthority(ctx context.Context, req *cretov1.GetAuthorityRequest) (*cretov1.GetAuthorityResponse, error) {
	if n := len(req.GetLinkId()); n != 0 && n != len(nhi.LinkID{}) {
		return nil, status.Errorf(codes.InvalidArgument, "link_id has %d bytes, want 32", n)
	}
	if req.GetKnown() != nil && req.GetWaitMs() > 0 {
		if err := i.awaitAuthority(ctx, req); err != nil {
			return nil, err
		}
	}
	resp := new(cretov1.GetAuthorityResponse)
	err := i.read(ctx, req.GetTenant(), nil, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ ledger.Tenant, v ledger.View, at uint64, info *cretov1.ReadInfo) error {
		resp.Read, resp.Epochs = info, protoEpochs(v.Epochs())
		for _, id := range req.GetAccounts() {
			p := &cretov1.AccountPath{Account: id}
			for _, above := range meter.Ancestors(v, nhi.ID(id)) {
				p.Above = append(p.Above, above[:])
			}
			resp.Paths = append(resp.Paths, p)
		}
		if resp.Unchanged = sameEpochs(req.GetKnown(), v.Epochs()); resp.Unchanged {
			return nil
		}
		if err := authority(resp, v, nhi.ID(req.GetIdentity()), req.GetLinkId(), at); err != nil {
			return err
		}
		i.AddPolicy(v, req, resp)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// awaitAuthority returns when the epochs are no longer those that the caller knows, as far as this node has applied, or its time is over.
func (i *Service) awaitAuthority(ctx context.Context, req *cretov1.GetAuthorityRequest) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(req.GetWaitMs())*time.Millisecond, errWaited)
	defer cancel()
	for {
		applied := i.Reads.Changed(ctx, nhi.ID(req.GetTenant()))
		same := false
		err := i.read(ctx, req.GetTenant(), nil, cretov1.Consistency_CONSISTENCY_STALE, func(_ ledger.Tenant, v ledger.View, _ uint64, _ *cretov1.ReadInfo) error {
			same = sameEpochs(req.GetKnown(), v.Epochs())
			return nil
		})
		if err != nil || !same {
			return err
		}
		select {
		case <-applied:
		case <-ctx.Done():
		}
		select {
		case <-time.After(authorityLook): // a busy log does not make this call busy
		case <-ctx.Done():
			if context.Cause(ctx) == errWaited {
				return nil
			}
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// errWaited ends a wait in order.
var errWaited = errors.New("nothing has changed")

func authority(resp *cretov1.GetAuthorityResponse, v ledger.View, id nhi.ID, link []byte, at uint64) error {
	rv := ledger.RegistryView(v)
	who, err := registry.ResolveIdentity(rv, id, at)
	if err != nil {
		return missing(err)
	}
	resp.IdentityType = who.Type.String()
	if who.Status != registry.Active {
		resp.Reason = who.Status.String()
		return nil
	}
	if len(link) == 0 {
		resp.Live = true
		return nil
	}
	chain, err := registry.ResolveChain(rv, nhi.LinkID(link), at)
	if err != nil {
		resp.Reason = registry.CodeOf(err).String()
		return nil
	}
	records, err := registry.Walk(rv, nhi.LinkID(link), at)
	if err != nil {
		return err
	}
	resp.Live, resp.RootType = true, chain.RootType.String()
	for _, r := range records {
		resp.Links = append(resp.Links, &cretov1.AuthorityLink{LinkId: r.ID[:], Body: r.Body, Within: r.Within()})
	}
	for _, digest := range chain.Guards {
		text, err := registry.ResolveGuard(rv, digest, at)
		if err != nil {
			return err
		}
		resp.Guards = append(resp.Guards, text)
	}
	return nil
}

func protoEpochs(e verify.Epochs) *cretov1.Epochs {
	return &cretov1.Epochs{Policy: e.Policy, Entities: e.Entities, Revocation: e.Revocation}
}

func sameEpochs(known *cretov1.Epochs, e verify.Epochs) bool {
	return known != nil && known.GetPolicy() == e.Policy && known.GetEntities() == e.Entities && known.GetRevocation() == e.Revocation
}
