package doctor

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type identitiesConn struct {
	grpc.ClientConnInterface
	identities []*cretov1.Identity
}

func (c *identitiesConn) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*cretov1.ListIdentitiesResponse).Identities = c.identities
	return nil
}

func TestAdminWithoutAnAddress(t *testing.T) {
	people := []*cretov1.Approver{
		{Name: "lead", Status: "active"},
		{Name: "deputy@example.com", Status: "active"},
		{Name: "ada", Status: "active", Email: "ada@example.com"},
		{Name: "bob", Status: "active", Sso: true},
		{Name: "cy", Status: "revoked"},
		{Name: "member", Status: "active"},
	}
	conn := new(identitiesConn)
	for i, p := range people {
		id, role := nhi.ID{byte(i + 1)}, "tenant-admin"
		if p.Id = id.String(); p.Name == "member" {
			role = "member"
		}
		conn.identities = append(conn.identities, &cretov1.Identity{Id: id[:], Roles: []string{role}})
	}
	r := new(Report)
	r.CheckAdminMail(SurveyAdminMail(t.Context(), conn, nhi.ID{9}, Notifications{}, people))
	if len(r.Findings) > 0 {
		t.Errorf("got %v without mail, want nothing", r.Findings)
	}
	withMail := Notifications{Channels: []*cretov1.Channel{{Name: "mail", Type: channel.Email}}}
	r.CheckAdminMail(SurveyAdminMail(t.Context(), conn, nhi.ID{9}, withMail, people))
	if len(r.Findings) != 1 || r.Findings[0].Level != Warning || !strings.Contains(r.Findings[0].Message, `"lead" has no e-mail address`) {
		t.Errorf("got %v, want a warning about lead", r.Findings)
	}
}
