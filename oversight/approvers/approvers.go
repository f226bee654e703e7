// Package approvers manages a tenant's people: their directory entries, invitations and roles.
package approvers

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/mail"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const maxEmail = 254 // bytes

var slackUser = regexp.MustCompile(`^[UW][A-Z0-9]{2,31}$`)

// Change lists the settings to replace. A nil field stays as it is, and an empty value clears it.
type Change struct {
	Email, SlackUser *string
	Groups           *[]string
}

// Check returns an error if a value is invalid.
func (c Change) Check() error {
	if c.Email != nil && *c.Email != "" {
		if a, err := mail.ParseAddress(*c.Email); err != nil || a.Address != *c.Email || len(a.Address) > maxEmail {
			return fmt.Errorf("%q is not an e-mail address such as ada@example.org", *c.Email)
		}
	}
	if c.SlackUser != nil && *c.SlackUser != "" && !slackUser.MatchString(*c.SlackUser) {
		return fmt.Errorf("%q is not a Slack member ID such as U012AB3CD; copy it from the person's Slack profile", *c.SlackUser)
	}
	return kind.CheckGroups(c.groupsOr(nil))
}

func (c Change) groupsOr(current []string) []string {
	if c.Groups == nil {
		return current
	}
	return slices.Compact(slices.Sorted(slices.Values(*c.Groups)))
}

// Get returns a human's entry.
func Get(ctx context.Context, conn grpc.ClientConnInterface, tenant, human nhi.ID) (*cretov1.Approver, error) {
	r, err := cretov1.NewApprovalServiceClient(conn).ListApprovers(ctx, &cretov1.ListApproversRequest{Tenant: tenant[:], Human: human[:]})
	if err != nil {
		return nil, err
	}
	if len(r.GetApprovers()) != 1 {
		return nil, fmt.Errorf("the server returned %d approvers for one ID", len(r.GetApprovers()))
	}
	return r.GetApprovers()[0], nil
}

// List returns the entries of all humans, sorted by name.
func List(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (all []*cretov1.Approver, err error) {
	req := &cretov1.ListApproversRequest{Tenant: tenant[:]}
	all, err = paging.All(ctx, cretov1.NewApprovalServiceClient(conn).ListApprovers, req, (*cretov1.ListApproversResponse).GetApprovers)
	slices.SortStableFunc(all, func(a, b *cretov1.Approver) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return all, err
}

// Editor changes a tenant's people. It reads through Conn and submits its events to To.
type Editor struct {
	Conn   grpc.ClientConnInterface
	Tenant nhi.ID
	To     change.Submitter

	Mailing *Mailing // nil if the caller passes invitations on
}

// SignedBy returns an editor that commits each event at once.
func SignedBy(conn grpc.ClientConnInterface, signer *creto.Agent) Editor {
	return Editor{Conn: conn, Tenant: signer.Tenant(), To: change.SignedBy(signer)}
}

// Submit submits a directory event.
func (e Editor) Submit(ctx context.Context, body kind.Body, addenda ...nhi.Addendum) error {
	raw, err := kind.EncodeBody(body)
	if err != nil {
		return err
	}
	return e.To.Submit(ctx, change.Event{Kind: body.Kind(), Body: raw, Addenda: addenda})
}

// Set applies a change. It writes nothing if the entry already matches. Of two concurrent changes
// to one human, the later one replaces the whole entry.
func (e Editor) Set(ctx context.Context, human nhi.ID, c Change) error {
	if err := c.Check(); err != nil {
		return err
	}
	current, err := Get(ctx, e.Conn, e.Tenant, human)
	if err != nil {
		return err
	}
	return e.replace(ctx, human, current, c)
}

// replace applies a change to an entry, which is nil for a new person.
func (e Editor) replace(ctx context.Context, human nhi.ID, current *cretov1.Approver, c Change) error {
	before := kind.Contact{Email: current.GetEmail(), SlackUser: current.GetSlackUser()}
	contact := kind.Contact{Email: *cmp.Or(c.Email, &before.Email), SlackUser: *cmp.Or(c.SlackUser, &before.SlackUser)}
	body := &kind.ApproverBody{Human: human, Groups: c.groupsOr(current.GetGroups())}
	if contact == before && slices.Equal(body.Groups, current.GetGroups()) {
		return nil
	}
	if contact.SlackUser != "" {
		body.Slack = kind.SlackDigest(e.Tenant, contact.SlackUser)
	}
	addendum, err := jsonAddendum(contact)
	if err != nil {
		return err
	}
	body.Contact = nhi.AddendumDigest(addendum)
	return e.Submit(ctx, body, addendum)
}

func jsonAddendum(value any) (a nhi.Addendum, err error) {
	rand.Read(a.Salt[:]) // never fails
	a.Data, err = json.Marshal(value)
	return a, err
}
