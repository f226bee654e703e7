package approvalapi

import (
	"cmp"
	"context"
	"encoding/json"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/rpcarg"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// pageSize bounds the rows that one list reads.
const pageSize = 1000

// ListApprovers returns the humans among a page of identities, or one human.
func (s *Service) ListApprovers(ctx context.Context, req *cretov1.ListApproversRequest) (*cretov1.ListApproversResponse, error) {
	after, err := nhi.ParseID(cmp.Or(req.GetCursor(), nhi.ID{}.String()))
	if err != nil {
		return nil, rpcarg.ErrCursor
	}
	if n := len(req.GetHuman()); n != 0 && n != len(after) {
		return nil, status.Error(codes.InvalidArgument, "human must be an ID, not a name")
	}
	leaving := make([]nhi.ID, len(req.GetLeaving()))
	for i, text := range req.GetLeaving() {
		if leaving[i], err = nhi.ParseID(text); err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "leaving[%d] is not an ID", i)
		}
	}
	roster, err := s.cfg.Roster(ctx, nhi.ID(req.GetTenant()))
	if err != nil {
		return nil, err
	}
	resp := &cretov1.ListApproversResponse{ConsoleUrl: s.cfg.ConsoleURL}
	return resp, s.Current(ctx, nhi.ID(req.GetTenant()), func(s *State) error {
		resp.Read = s.Info
		if len(req.GetHuman()) > 0 {
			one, ok := s.Approver(nhi.ID(req.GetHuman()))
			if !ok {
				return status.Error(codes.NotFound, "no human has this ID")
			}
			resp.Approvers = append(resp.Approvers, one)
			return nil
		}
		if req.GetCheck() {
			resp.Check = checkPeople(s, roster, leaving)
		}
		page := roster.After(after)
		page = page[:min(len(page), pageSize)]
		for _, who := range page {
			if one, ok := s.Listed(who); ok {
				resp.Approvers = append(resp.Approvers, one)
			}
		}
		if len(page) == pageSize {
			resp.NextCursor = page[pageSize-1].ID.String()
		}
		return nil
	})
}

// PeopleWith returns the active people who have one of some roles, ascending.
func (s *State) PeopleWith(oneOf ...roles.Role) (people []nhi.ID) {
	for after, more := (nhi.ID{}), true; more; {
		page := registry.ListIdentities(ledger.RegistryView(s.View), after, pageSize, s.NextIndex())
		for _, who := range page {
			if after = who.ID; who.Type == registry.Human && who.Status == registry.Active && ledger.RolesOf(s.View, who)&roles.SetOf(oneOf...) != 0 {
				people = append(people, who.ID)
			}
		}
		more = len(page) == pageSize
	}
	return people
}

// Approver returns a human's directory entry. Without a contact address, it has the e-mail address
// of the registration.
func (s *State) Approver(human nhi.ID) (*cretov1.Approver, bool) {
	who, err := registry.ResolveIdentity(ledger.RegistryView(s.View), human, s.NextIndex())
	if err != nil || who.Type != registry.Human {
		return nil, false
	}
	entry, personal := people.Get(s.View, human), s.Personal(human)
	var contact kind.Contact
	if json.Unmarshal(s.Addendum(entry.SetIndex, entry.Contact), &contact) != nil {
		contact = kind.Contact{} // never set, or erased
	}
	out := &cretov1.Approver{
		Id: human.String(), Name: personal.Name, Status: who.Status.String(), Email: cmp.Or(contact.Email, personal.Email),
		SlackUser: contact.SlackUser, Groups: entry.Groups, ClaimedGroups: entry.ClaimedGroups, Sso: entry.Subject != nhi.Digest{},
	}
	out.Scim = provision.IsUser(s.View, human)
	asText := func(ids []nhi.ID) (texts []string) {
		for _, id := range ids {
			texts = append(texts, id.String())
		}
		return texts
	}
	out.HeldFor, out.DifferentFrom = asText(entry.HeldFor), asText(entry.Different)
	out.SamePersonAs = asText(registry.Joined(ledger.RegistryView(s.View), human))
	for _, p := range entry.Passkeys {
		out.Passkeys = append(out.Passkeys, &cretov1.PasskeyInfo{Index: p.Index, CredentialId: p.Credential.ID, Origin: p.Credential.Origin, EnrolledAtNs: p.Time})
	}
	now := s.Info.GetTimeNs()
	if now < entry.InvitationEnd {
		out.InvitationEndsAtNs = entry.InvitationEnd
	}
	if now < entry.AwayUntil {
		out.AwayUntilNs, out.Substitute = entry.AwayUntil, s.mention(entry.Substitute)
	}
	return out, true
}

// DescribePerson sets a human's entry and addresses in a profile. Unlike State.Approver, the entry has
// the invitation and the absence even if they have ended.
func DescribePerson(cfg *Config, snap *ledger.Snapshot, v ledger.View, p *names.Profile) error {
	s := &State{View: v, cfg: cfg, snap: snap, names: make(map[string]string)}
	p.Person, _ = s.Approver(p.ID)
	p.Addresses = Addresses(s, p.ID)
	return s.err
}

// Listed is Approver for a profile of the roster. It reads only an entry that time has changed.
func (s *State) Listed(p *names.Profile) (*cretov1.Approver, bool) {
	ended := func(at int64) bool { return at != 0 && at <= s.Info.GetTimeNs() }
	if ended(p.Person.GetInvitationEndsAtNs()) || ended(p.Person.GetAwayUntilNs()) {
		return s.Approver(p.ID)
	}
	return p.Person, p.Person != nil
}
