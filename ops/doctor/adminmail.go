package doctor

import (
	"cmp"
	"context"
	"net/mail"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/channel"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// setupChannel is the channel that `mail` in the set-up file makes.
const setupChannel = "mail"

// SurveyAdminMail returns the names of the active admins whom the tenant's mail cannot reach. It skips
// the people of an identity provider, whose address only the nodes know.
func SurveyAdminMail(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, n Notifications, people []*cretov1.Approver) (admins []string, _ error) {
	if !slices.ContainsFunc(n.Channels, func(c *cretov1.Channel) bool { return c.GetName() == setupChannel && c.GetType() == channel.Email }) {
		return nil, nil
	}
	unreachable := make(map[string]string) // names by binary ID
	for _, p := range people {
		id, err := nhi.ParseID(p.GetId())
		if err != nil || p.GetStatus() != registry.Active.String() || p.GetSso() || p.GetScim() {
			continue
		}
		if _, err := mail.ParseAddress(cmp.Or(p.GetEmail(), strings.TrimSuffix(p.GetName(), names.Suffix(id)))); err != nil {
			unreachable[string(id[:])] = cmp.Or(p.GetName(), p.GetId())
		}
	}
	if len(unreachable) == 0 {
		return nil, nil
	}
	humans := &cretov1.ListIdentitiesRequest{Tenant: tenant[:], Type: registry.Human.String()}
	for who, err := range paging.Items(ctx, cretov1.NewIdentityServiceClient(conn).ListIdentities, humans, (*cretov1.ListIdentitiesResponse).GetIdentities) {
		if err != nil {
			return nil, err
		}
		if name := unreachable[string(who.GetId())]; name != "" && slices.Contains(who.GetRoles(), roles.TenantAdmin.String()) {
			admins = append(admins, name)
		}
	}
	return admins, nil
}

// CheckAdminMail warns about each admin without an e-mail address.
func (r *Report) CheckAdminMail(admins []string, err error) {
	c := r.check("admins", "", Node{})
	if err != nil {
		c.notChecked("cannot read which admins have an e-mail address", err)
	}
	for _, name := range admins[:min(len(admins), maxNamed)] {
		c.warn("add an e-mail address on the console's People page",
			"the admin %.64q has no e-mail address, and is not told of change requests, changes to the control or failures", name)
	}
}
