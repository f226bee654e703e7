package tenant

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/change"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// groupRolesText describes a mapping, and is empty if it has no group.
func groupRolesText(b *access.GroupRolesBody) string {
	var parts []string
	for _, g := range b.Groups {
		parts = append(parts, fmt.Sprintf("%s has %s", g.Group, roles.SetOf(g.Roles...)))
	}
	return strings.Join(parts, "; ")
}

// rolePlanner plans the roles of groups.
type rolePlanner struct {
	*session
	*merger
}

// planRoles leaves the cluster's mapping alone until the file has had one.
func (t *rolePlanner) planRoles(ctx context.Context) ([]*planItem, error) {
	want := t.File.GroupRoles()
	var stored *access.GroupRolesBody
	item := &planItem{name: "roles of groups", key: "roles", file: groupRolesText(want), read: func(ctx context.Context) (_ string, err error) {
		if stored, err = t.readGroupRoles(ctx); err != nil {
			return "", err
		}
		return groupRolesText(stored), nil
	}}
	if last := t.state.Applied[item.name]; item.file == "" && last.File == "" && !last.Started && !t.restored {
		return nil, nil
	}
	if err := item.refresh(ctx); err != nil {
		return nil, fmt.Errorf("read the roles of groups: %w", err)
	}
	if item.cluster == item.file {
		return []*planItem{item}, nil
	}
	if want.Within(stored) {
		item.exempt = adminkinds.ByBody
	}
	body, err := access.Encode(want)
	if err != nil {
		return nil, err
	}
	item.add(func(ctx context.Context) error {
		return change.SignedBy(t.authority).Submit(ctx, change.Event{Kind: access.GroupRoles, Body: body})
	}, "set the roles of groups: %s", cmp.Or(item.file, "none"))
	return []*planItem{item}, nil
}

func (t *rolePlanner) readGroupRoles(ctx context.Context) (*access.GroupRolesBody, error) {
	r, err := cretov1.NewSignInServiceClient(t.conn).GetSignInRules(ctx, &cretov1.GetSignInRulesRequest{Tenant: t.id[:]})
	if err != nil || len(r.GetGroupRoles()) == 0 {
		return new(access.GroupRolesBody), err
	}
	b, err := access.Decode(access.GroupRoles, r.GetGroupRoles())
	if err != nil {
		return nil, err
	}
	return b.(*access.GroupRolesBody), nil
}
