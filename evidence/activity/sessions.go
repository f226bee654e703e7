package activity

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxSessions is the most groups, and the most accounts, that a cost query returns.
const maxSessions = 10_000

// Session is the usage of one session ID in a period. Started, Person and Agent are those
// of its first model call in the period, and zero if no gateway made one.
type Session struct {
	ID        string `json:"session"`
	Started   string `json:"started,omitzero"`
	StartedNs int64  `json:"-"`
	Person    nhi.ID `json:"person,omitzero" table:"identity"`
	Agent     nhi.ID `json:"agent,omitzero" table:"identity"`
	Cost      string `json:"cost"`
	Currency  string `json:"currency"`
	// Unresolved is the most that the session's unresolved calls can add, by currency.
	Unresolved unresolved.Cost `json:"unresolved,omitempty" table:"-"`
}

// QuietID returns what the CLI prints with --quiet.
func (s Session) QuietID() string { return s.ID }

// Pricer runs a cost query.
type Pricer func(context.Context, *cretov1.QueryCostRequest) (*cretov1.QueryCostResponse, error)

// Sessions returns a page of sessions, the most expensive first. By default, the period starts
// at midnight UTC before its last 24 hours, so that pages share the node's cached result.
func (s *Search) Sessions(ctx context.Context, price Pricer) (page []Session, err error) {
	offset, err := strconv.Atoi(cmp.Or(s.Cursor, "0"))
	if err != nil || offset < 0 || offset > maxSessions {
		return nil, rpcarg.ErrCursor
	}
	const day = int64(24 * time.Hour)
	s.Cursor, s.From = "", cmp.Or(s.From, (cmp.Or(s.To, time.Now().UnixNano())/day-1)*day)
	var topAccounts uint32
	if s.Team != nil { // findStart needs the accounts that were in the team
		topAccounts = maxSessions
	}
	req := &cretov1.QueryCostRequest{
		Tenant: s.Tenant, Owner: s.Person, Account: s.Team, FromTimeNs: s.From, ToTimeNs: s.To,
		GroupBy: []string{kind.DimSession}, BookId: s.Book, TopAccounts: &topAccounts, TopLinks: new(uint32),
		TopGroups: new(uint32(min(offset+s.Limit+2, maxSessions))), // also the next page's first, and usage without a session
	}
	cost, err := price(ctx, req)
	if err != nil {
		return nil, err
	}
	calls, err := unresolved.List(ctx, s.Conn, req)
	if err != nil {
		return nil, err
	}
	open := calls.BySession()
	groups := slices.DeleteFunc(cost.Groups, func(g *cretov1.GroupCost) bool { return g.Values[0] == "" || g.Values[0] == dimension.NotDeclared })
	s.noteIf(true, "Sessions with measured usage: %d. The period starts at %s.", len(groups)+int(cost.OmittedGroups), formatTime(s.From))
	s.noteIf(cost.OmittedGroups > 0 && len(groups) <= offset+s.Limit, "The list ends here. To see cheaper sessions, select a team or fewer days.")
	s.noteIf(!cost.Exact, "The list is incomplete: %s.", cost.Why)
	s.noteIf(slices.ContainsFunc(groups, (*cretov1.GroupCost).GetUnpriced), "Some costs exclude usage that has no price.")
	s.noteIf(len(calls.Cost()) > 0, "The costs are those of settled calls, %s in this period.", calls.Cost().Phrase())
	groups = groups[min(offset, len(groups)):]
	if len(groups) > s.Limit {
		groups, s.Cursor = groups[:s.Limit], strconv.Itoa(offset+s.Limit)
	}
	for _, group := range groups {
		session := Session{ID: group.Values[0], Cost: group.Amount, Currency: cost.Currency, Unresolved: open[group.Values[0]]}
		if err := s.findStart(ctx, &session, cost.Accounts); err != nil {
			return nil, err
		}
		page = append(page, session)
	}
	return page, nil
}

// firstCall returns a session's first model call, or nil. Clients choose session IDs, so with a team
// it skips the calls that none of the team's accounts made.
func (s *Search) firstCall(ctx context.Context, session string, accounts []*cretov1.AccountCost) (*verify.Leaf, error) {
	person := s.Person
	if s.Team != nil { // a manager cannot select events by person
		person = nil
	}
	req := &cretov1.ListEventsRequest{
		Tenant: s.Tenant, Consistency: cretov1.Consistency_CONSISTENCY_STALE,
		WithPayload: true, WithoutSignatures: true, // the form that the finance role may use
		Filter: &cretov1.EventFilter{Kind: kind.CallReserve, Session: session, Human: person, FromTimeNs: s.From, ToTimeNs: s.To},
	}
	for _, size := range []uint32{1, rpcarg.MaxPageSize} { // nearly always, the first call is the team's
		req.PageSize = size
		res, err := cretov1.NewEventServiceClient(s.Conn).ListEvents(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, e := range res.Events {
			leaf, err := verify.DecodeLeaf(e.Leaf)
			if err != nil || s.Team == nil {
				return leaf, err
			}
			if slices.ContainsFunc(accounts, func(a *cretov1.AccountCost) bool { return names.ToID(a.Account) == leaf.Account }) {
				return leaf, nil
			}
		}
		if res.NextCursor == "" { // a page can be empty if its call is hidden from a manager
			break
		}
	}
	return nil, nil
}

func (s *Search) findStart(ctx context.Context, session *Session, accounts []*cretov1.AccountCost) error {
	leaf, err := s.firstCall(ctx, session.ID, accounts)
	if err != nil || leaf == nil {
		return err
	}
	session.Started, session.StartedNs, session.Agent = formatTime(leaf.Time), leaf.Time, leaf.Agent
	if leaf.Link.IsZero() {
		return nil
	}
	chain, err := cretov1.NewIdentityServiceClient(s.Conn).GetChain(ctx, &cretov1.GetChainRequest{Tenant: s.Tenant, LinkId: leaf.Link[:]})
	for _, link := range chain.GetLinks() {
		if link.GetDepth() == 0 {
			session.Person = names.ToID(link.GetIssuer())
		}
	}
	return err
}
