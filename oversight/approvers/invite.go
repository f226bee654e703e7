package approvers

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxName = 128 // bytes

// DefaultTTL is how long an invitation lasts unless its sender chooses otherwise.
const DefaultTTL = 72 * time.Hour

// ErrNoConsole reports that an invitation link cannot be built.
var ErrNoConsole = errors.New("the node has no console address; set console.url in node.yaml and restart the node")

// Invitation is a link with which a person sets up console access.
type Invitation struct {
	Human      nhi.ID
	Link       string // empty if it is mailed
	Registered bool   // the human is new
}

// Invite registers a human unless the name or ID is known, applies a change and replaces the
// human's invitation.
func (e Editor) Invite(ctx context.Context, name string, c Change, ttl time.Duration) (inv Invitation, err error) {
	if err := cmp.Or(checkTTL(ttl), checkName(name), c.Check()); err != nil {
		return inv, err
	}
	human, known, err := e.find(ctx, name)
	if err != nil {
		return inv, err
	}
	if !known {
		return e.Add(ctx, Newcomer{Name: name, Change: c}, ttl)
	}
	console, err := e.consoleURL(ctx)
	if err != nil {
		return inv, err
	}
	if err := e.Set(ctx, human, c); err != nil {
		return inv, err
	}
	inv.Human = human
	inv.Link, err = e.issue(ctx, console, human, ttl)
	return inv, err
}

// Newcomer is a person to register.
type Newcomer struct {
	Name string
	Change
	Roles []roles.Role // nil keeps the tenant's default roles
}

// Check returns an error if a value is invalid. It does not check whether the name is taken.
func (n Newcomer) Check() error {
	if _, err := nhi.ParseID(n.Name); err == nil {
		return fmt.Errorf("name %q has the form of an ID; choose another name", n.Name)
	}
	return cmp.Or(checkName(n.Name), checkScripts(n.Name), n.Change.Check(), CheckRoles(n.Roles))
}

// Add registers and invites a person. The invitation is the last event, so that nobody can sign in
// with other roles than those asked for.
func (e Editor) Add(ctx context.Context, n Newcomer, ttl time.Duration) (inv Invitation, err error) {
	if err := cmp.Or(checkTTL(ttl), n.Check()); err != nil {
		return inv, err
	}
	console, err := e.consoleURL(ctx)
	if err != nil {
		return inv, err
	}
	if inv.Human, err = nhi.NewID(rand.Reader); err != nil {
		return inv, err
	}
	registration := &registry.RegisterBody{ID: inv.Human, Type: registry.Human}
	personal, err := jsonAddendum(names.Personal{Name: n.Name})
	if err != nil {
		return inv, err
	}
	inv.Registered = true // even after an error, which may be a lost response
	if err := change.Submit(ctx, e.To, registry.KindRegister, nhi.ID{}, registration, personal); err != nil {
		return inv, err
	}
	if n.Roles != nil {
		if err := e.SetRoles(ctx, inv.Human, n.Roles); err != nil {
			return inv, err
		}
	}
	if err := e.replace(ctx, inv.Human, nil, n.Change); err != nil {
		return inv, err
	}
	inv.Link, err = e.issue(ctx, console, inv.Human, ttl)
	return inv, err
}

func (e Editor) consoleURL(ctx context.Context) (string, error) {
	first, err := cretov1.NewApprovalServiceClient(e.Conn).ListApprovers(ctx, &cretov1.ListApproversRequest{Tenant: e.Tenant[:]})
	if err == nil && first.GetConsoleUrl() == "" {
		err = ErrNoConsole
	}
	return first.GetConsoleUrl(), err
}

// issue replaces a human's invitation and returns its link, unless that is mailed.
func (e Editor) issue(ctx context.Context, console string, human nhi.ID, ttl time.Duration) (link string, err error) {
	var secret string
	var addenda []nhi.Addendum
	if e.Mailing == nil {
		secret = rand.Text()
		link = Link(console, e.Tenant, secret)
	} else if secret, addenda, err = e.Mailing.prepare(e.Tenant, human); err != nil {
		return "", err
	}
	return link, e.Submit(ctx, &kind.InviteBody{Human: human, Secret: sha256.Sum256([]byte(secret)), Duration: int64(ttl)}, addenda...)
}

// Link returns an invitation's link. The console's address ends in a slash.
func Link(console string, tenant nhi.ID, secret string) string {
	// Browsers send a fragment neither to the server nor in Referer.
	return console + "invitation#" + tenant.String() + "." + secret
}

func checkTTL(ttl time.Duration) error {
	if ttl < time.Second || ttl > kind.MaxInvitation {
		return fmt.Errorf("an invitation must last from 1s to %.0fh, not %s", kind.MaxInvitation.Hours(), ttl)
	}
	return nil
}

func checkName(name string) error {
	if name == "" || name != strings.TrimSpace(name) || len(name) > maxName || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("name %q must be 1 to %d bytes of printable text without surrounding spaces", name, maxName)
	}
	return nil
}

func checkScripts(name string) error {
	if names.MixesScripts(name) {
		return fmt.Errorf("name %+q mixes scripts within a word and can be mistaken for another; write each word in one script", name)
	}
	return nil
}

// find returns the human with a name or ID. A name is unknown if it is unused or was revoked.
func (e Editor) find(ctx context.Context, name string) (id nhi.ID, known bool, err error) {
	if id, err := nhi.ParseID(name); err == nil {
		return id, true, nil
	}
	directory, err := names.Lookup(ctx, e.Conn, e.Tenant, names.Identity, name)
	if err != nil {
		return id, false, fmt.Errorf("look up %q: %w", name, err)
	}
	switch same := directory.Matches(name); {
	case len(same) == 0 || same[0].Revoked():
	case len(same) > 1:
		return id, false, fmt.Errorf("%d identities are named %q; use an ID", len(same), name)
	case same[0].Type != registry.Human.String():
		return id, false, fmt.Errorf("the name %q belongs to %s %s; choose another name", name, same[0].Type, same[0].ID)
	default:
		return same[0].ID, true, nil
	}
	if directory.Partial {
		return id, false, fmt.Errorf("look up %q: %w; use an ID", name, names.ErrPartial)
	}
	return id, false, nil
}
