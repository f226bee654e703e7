package tenant

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// leftovers is the access that a rotation does not end: all admins, since each descends from the old
// keys, and the tokens that those keys signed.
type leftovers struct {
	*session
	system   *creto.Client // with a cluster admin's certificate
	lines    []string
	services []string // their names, without the nodes' gateway
}

// Leftovers returns a line for each admin and token that a rotation leaves valid, and the names of the
// tenant's services. Of cfg, it needs only Recovery and Cluster.
func Leftovers(ctx context.Context, cfg Config) (lines, services []string, _ error) {
	system, err := creto.Dial(ctx, cfg.Cluster)
	if err != nil {
		return nil, nil, err
	}
	defer system.Close()
	l := &leftovers{session: newSession(&cfg), system: system}
	if err := l.connect(ctx, system); err != nil {
		return nil, nil, err
	}
	defer l.disconnect(ctx)
	if err := errors.Join(l.clusterAdmins(ctx), l.tenantAdmins(ctx)); err != nil {
		return nil, nil, err
	}
	// Old events can be in an archive that is down, which must not hold up the rotation.
	for _, list := range []func(context.Context) error{l.readTokens, l.apiTokens, l.joinTokens} {
		if err := list(ctx); err != nil {
			l.addf("more tokens, which could not be listed: %v", err)
		}
	}
	return l.lines, l.services, nil
}

func (l *leftovers) addf(format string, args ...any) {
	l.lines = append(l.lines, fmt.Sprintf(format, args...))
}

func (l *leftovers) clusterAdmins(ctx context.Context) error {
	req := &cretov1.ListIdentitiesRequest{Tenant: make([]byte, len(nhi.ID{})), Type: registry.Admin.String()}
	for who, err := range paging.Items(ctx, cretov1.NewIdentityServiceClient(l.system).ListIdentities, req, (*cretov1.ListIdentitiesResponse).GetIdentities) {
		if err != nil {
			return err
		}
		if id, own := nhi.ID(who.GetId()), l.Recovery.Admins; id != own[0].ID && id != own[1].ID && who.GetStatus() != registry.Revoked.String() {
			l.addf("cluster admin: CRETO_CONFIG=keys/admin/config.yaml creto identity revoke %s --as keys/admin/admin.key", id)
		}
	}
	return nil
}

// tenantAdmins also collects the services.
func (l *leftovers) tenantAdmins(ctx context.Context) error {
	req := &cretov1.ListIdentitiesRequest{Tenant: l.id[:], PageSize: 1000}
	for who, err := range paging.Items(ctx, cretov1.NewIdentityServiceClient(l.conn).ListIdentities, req, (*cretov1.ListIdentitiesResponse).GetIdentities) {
		if err != nil {
			return err
		}
		id := nhi.ID(who.GetId())
		if id == l.Recovery.Authority.ID || id == l.Recovery.Gateway.ID || who.GetStatus() == registry.Revoked.String() {
			continue
		}
		for _, role := range []roles.Role{roles.TenantAdmin, roles.Registrar} {
			if slices.Contains(who.GetRoles(), role.String()) {
				l.addf("%s %s: creto identity revoke %s", role, l.label(ctx, id), id)
			}
		}
		if who.GetType() == registry.Service.String() {
			l.services = append(l.services, l.label(ctx, id))
		}
	}
	return nil
}

// label returns an identity's name, or else its ID.
func (l *leftovers) label(ctx context.Context, id nhi.ID) string {
	directory, err := names.Describe(ctx, l.conn, l.id, names.Identity, []nhi.ID{id})
	if err != nil {
		return id.String()
	}
	return directory.Label(id)
}

func (l *leftovers) readTokens(ctx context.Context) error {
	added, err1 := acceptedBodies[ledger.ReadTokenBody](ctx, l.conn, l.id, ledger.KindReadTokenAdd, l.Recovery.Authority.ID[:])
	removed, err2 := acceptedBodies[ledger.ReadTokenBody](ctx, l.conn, l.id, ledger.KindReadTokenRemove, nil)
	removedAt := map[nhi.Digest]uint64{}
	for _, e := range removed {
		removedAt[e.body.Token] = e.index
	}
	for _, e := range added {
		if t := e.body; removedAt[t.Token] < e.index && t.Token != l.token && (t.Expires == 0 || t.Expires > l.now().UnixNano()) {
			l.addf("read token from %s: creto token revoke %x", e.day, t.Token[:])
		}
	}
	return errors.Join(err1, err2)
}

func (l *leftovers) apiTokens(ctx context.Context) error {
	created, readErr := acceptedBodies[registry.TokenCreateBody](ctx, l.conn, l.id, registry.KindTokenCreate, l.Recovery.Authority.ID[:])
	days := map[uint64]string{}
	for _, e := range created {
		days[e.index] = e.day
	}
	req := &cretov1.ListTokensRequest{Tenant: l.id[:], PageSize: 1000}
	for t, err := range paging.Items(ctx, cretov1.NewGatewayServiceClient(l.conn).ListTokens, req, (*cretov1.ListTokensResponse).GetTokens) {
		if err != nil {
			return err
		}
		if day, ok := days[t.GetCreatedIndex()]; ok && t.GetStatus() == authn.Live {
			l.addf("token of %s from %s: creto token revoke %x", l.label(ctx, nhi.ID(t.GetAgent())), day, t.GetId())
		}
	}
	return readErr
}

func (l *leftovers) joinTokens(ctx context.Context) error {
	added, err1 := acceptedBodies[ledger.JoinTokenBody](ctx, l.system, nhi.ID{}, ledger.KindJoinTokenAdd, nil)
	used, err2 := acceptedBodies[ledger.JoinRedeemBody](ctx, l.system, nhi.ID{}, ledger.KindJoinTokenRedeem, nil)
	for _, e := range added {
		isUse := func(use loggedBody[ledger.JoinRedeemBody]) bool { return use.body.Token == e.body.Token }
		if expires := time.Unix(0, e.body.Expires).UTC(); expires.After(l.now()) && !slices.ContainsFunc(used, isUse) {
			l.addf("unused join token from %s, which gives a node's secrets: rotate again after it expires at %s", e.day, expires.Format(time.RFC3339))
		}
	}
	return errors.Join(err1, err2)
}

type loggedBody[B any] struct {
	index uint64
	day   string
	body  B
}

// acceptedBodies returns the accepted events of a kind, oldest first. signer is optional. With an
// error, it returns those that it could read.
func acceptedBodies[B any](ctx context.Context, conn *creto.Client, tenant nhi.ID, kind string, signer []byte) (all []loggedBody[B], _ error) {
	req := &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: &cretov1.EventFilter{Kind: kind, Agent: signer}, WithPayload: true, PageSize: 200}
	for view, err := range paging.Items(ctx, cretov1.NewEventServiceClient(conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return all, err
		}
		leaf, err := verify.DecodeLeaf(view.GetLeaf())
		if err != nil {
			return all, err
		}
		if !leaf.Outcome.Code.Accepted() {
			continue
		}
		event, err := nhi.DecodeEvent(view.GetPayload())
		if err != nil {
			return all, fmt.Errorf("event %d: %w", view.GetIndex(), err)
		}
		e := loggedBody[B]{index: view.GetIndex(), day: time.Unix(0, leaf.Time).UTC().Format(time.DateOnly)}
		if err := canon.Unmarshal(event.Body, &e.body); err != nil {
			return all, fmt.Errorf("event %d: %w", view.GetIndex(), err)
		}
		all = append(all, e)
	}
	return all, nil
}
