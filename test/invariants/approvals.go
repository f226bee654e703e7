package invariants

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// approvals derives from leaves alone what may be claimed.
type approvals struct {
	ledger   nhi.Digest
	tenant   nhi.ID
	requests map[uint64]*approval
	links    map[nhi.LinkID]*registry.Link
	types    map[nhi.ID]registry.Type
	standing map[uint64]standingGrant
	// asksOwner is set while the policy has a rule for the built-in owner chain. No leaf says which
	// rules matched a request.
	asksOwner bool
}

type standingGrant struct {
	human nhi.ID
	terms *kind.StandingBody
}

// covers ignores the grant's conditions for an erasable action, whose arguments are encrypted.
func (g standingGrant) covers(a *kind.Action) bool {
	terms := *g.terms
	if a.Erasable() {
		terms.Equal, terms.AtMost = nil, nil
	}
	return terms.Matches(a)
}

type approval struct {
	agent   nhi.ID
	key     nhi.KeyID
	link    nhi.LinkID
	action  nhi.Digest
	owner   nhi.ID            // the root of the requester's chain, if the policy can leave the action to them
	members map[nhi.ID]bool   // of the requester's chain
	votes   map[uint64]bool   // leaves of accepted approving votes
	voters  map[nhi.ID]uint64 // leaf of the one vote of each
	asked   kind.Action
	grant   *kind.Grant
	granted uint64
	ended   string // kind of the leaf that ended it
	claimed bool
}

func newApprovals(t ledger.Tenant, id nhi.Digest) *approvals {
	return &approvals{
		ledger: id, tenant: t.ID, requests: make(map[uint64]*approval),
		links: make(map[nhi.LinkID]*registry.Link), types: make(map[nhi.ID]registry.Type), standing: make(map[uint64]standingGrant),
	}
}

func (a *approvals) leaf(e *ledger.StoredEvent) error {
	l := e.Leaf
	body := e.Payload
	if e.Signature != nil {
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return err
		}
		body = ev.Body
	}
	switch l.Kind {
	case registry.KindRegister:
		var b registry.RegisterBody
		if err := canon.Unmarshal(body, &b); err != nil {
			return err
		}
		a.types[b.ID] = b.Type
	case registry.KindRegisterLink, registry.KindAssignLink:
		return addLink(a.links, l.Kind, body)
	case kind.Publish:
		b, err := kind.DecodePublishBody(body)
		if err != nil {
			return err
		}
		chains, err := kind.DecodeChains(b.Chains)
		a.asksOwner = strings.Contains(b.Soft, `@oversight("owner")`) && !slices.ContainsFunc(chains, func(c kind.Chain) bool { return c.Name == kind.OwnerChain })
		return err
	case kind.Request:
		b, err := kind.DecodeRequestBody(body)
		if err != nil {
			return err
		}
		r := &approval{
			agent: l.Agent, key: executorKey(e), link: l.Link, asked: b.Action, action: b.Action.Digest(), votes: make(map[uint64]bool),
			members: map[nhi.ID]bool{l.Agent: true}, voters: make(map[nhi.ID]uint64),
		}
		var root nhi.ID
		for id := l.Link; id != (nhi.LinkID{}); {
			link := a.links[id]
			if link == nil {
				return fmt.Errorf("link %s is not registered", id)
			}
			r.members[link.Issuer], r.members[link.Subject] = true, true
			root, id = link.Issuer, link.Parent
		}
		opened, err := kind.DecodeOpened(e.Detail)
		if err != nil {
			return err
		}
		if r.claimed = opened.Claimed != nil; r.claimed && b.Execution == (nhi.Digest{}) {
			return errors.New("an allowed action was recorded without an execution ID")
		}
		if a.asksOwner && a.types[root] == registry.Human {
			r.owner = root
		}
		a.requests[l.Index] = r
	case kind.Vote:
		b, err := kind.DecodeVoteBody(body)
		if err != nil {
			return err
		}
		return a.vote(l, l.Agent, b.Choice, kind.Ballot{Request: b.Request, ActionDigest: b.ActionDigest})
	case kind.Decide, kind.Comment, kind.Standing:
		return a.act(e, body)
	case kind.Granted:
		return a.grant(l, body)
	case kind.Denied, kind.Expired, kind.Lapsed, kind.Unknown:
		b, err := kind.DecodeResolution(body)
		if err != nil {
			return err
		}
		r := a.requests[b.Request]
		if r == nil {
			return fmt.Errorf("request %d is not there", b.Request)
		}
		if r.claimed != (l.Kind == kind.Unknown) {
			return fmt.Errorf("request %d: claimed %t", b.Request, r.claimed)
		}
		r.ended = l.Kind
	case kind.Withdraw:
		b, err := kind.DecodeRefBody(body)
		if err != nil {
			return err
		}
		return a.vote(l, l.Agent, kind.Retract, kind.Ballot{Request: b.Request})
	case kind.Cancel:
		b, err := kind.DecodeRefBody(body)
		if err != nil {
			return err
		}
		if r := a.requests[b.Request]; r != nil {
			r.ended = l.Kind
		}
	case kind.Claim:
		return a.claim(l, executorKey(e), body)
	}
	return nil
}

// executorKey is zero for a token, because any node can sign for it.
func executorKey(e *ledger.StoredEvent) nhi.KeyID {
	if e.Leaf.Assurance == verify.AssuranceGateway {
		return nhi.KeyID{}
	}
	return e.Signature.Key
}

// act handles the events that a node can sign for a person.
func (a *approvals) act(e *ledger.StoredEvent, raw []byte) error {
	body, err := kind.DecodeBody(e.Leaf.Kind, raw)
	if err != nil {
		return err
	}
	who := e.Leaf.Agent
	if by := body.(kind.Act).Actor(); by.Assurance != 0 {
		who = by.Human
	}
	switch b := body.(type) {
	case *kind.StandingBody:
		a.standing[e.Leaf.Index] = standingGrant{who, b}
	case *kind.CommentBody:
		if r := a.requests[b.Request]; r != nil && r.agent == who { // approvals must be given again
			maps.DeleteFunc(r.voters, func(_ nhi.ID, vote uint64) bool { return r.votes[vote] })
			clear(r.votes)
		}
	case *kind.DecideBody:
		decided, err := kind.DecodeDecided(e.Detail)
		if err != nil {
			return err
		}
		for i, result := range decided.Results {
			if result.Refused != "" {
				continue
			}
			if err := a.vote(e.Leaf, who, b.Choice, b.Ballots[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *approvals) vote(l *verify.Leaf, voter nhi.ID, choice kind.Choice, b kind.Ballot) error {
	r := a.requests[b.Request]
	switch {
	case r == nil:
		return fmt.Errorf("request %d is not there", b.Request)
	case choice == kind.Retract:
		delete(r.votes, r.voters[voter])
		if r.grant != nil {
			r.ended = l.Kind
		}
		return nil
	case a.types[voter] != registry.Human:
		return fmt.Errorf("voter %s is no human", voter)
	case r.members[voter] && voter != r.owner:
		return fmt.Errorf("%s stands in the requester's own chain", voter)
	case b.ActionDigest != r.action:
		return errors.New("vote is about another action")
	case r.voters[voter] != 0 && choice != kind.BreakGlass:
		return fmt.Errorf("%s voted before", voter)
	}
	r.voters[voter] = l.Index
	if choice == kind.Approve || choice == kind.BreakGlass {
		r.votes[l.Index] = true
	}
	return nil
}

func (a *approvals) grant(l *verify.Leaf, body []byte) error {
	g, err := kind.DecodeGrant(body)
	if err != nil {
		return err
	}
	r := a.requests[g.Request]
	switch {
	case r == nil:
		return fmt.Errorf("request %d is not there", g.Request)
	case r.grant != nil:
		return fmt.Errorf("request %d was granted before", g.Request)
	case r.ended != "":
		return fmt.Errorf("request %d ended with %s", g.Request, r.ended)
	case g.ActionDigest != r.action || g.Agent != r.agent || g.Key != r.key || g.Link != r.link:
		return errors.New("grant is for another action, agent, key or link than the request")
	case len(g.Votes) == 0 || g.Uses != 1:
		return fmt.Errorf("grant of %d uses on %d votes", g.Uses, len(g.Votes))
	}
	for _, v := range g.Votes {
		standing, ok := a.standing[v]
		if ok && standing.terms.Always && standing.human == r.owner && standing.terms.Operation == r.asked.Operation && len(g.Votes) == 1 {
			continue
		}
		if !r.votes[v] && (!ok || r.members[standing.human] || !standing.covers(&r.asked)) {
			return fmt.Errorf("leaf %d is no approving vote", v)
		}
	}
	r.grant, r.granted = g, l.Index
	return nil
}

func (a *approvals) claim(l *verify.Leaf, key nhi.KeyID, body []byte) error {
	b, err := kind.DecodeClaimBody(body)
	if err != nil {
		return err
	}
	r := a.requests[b.Request]
	switch {
	case r == nil:
		return fmt.Errorf("request %d is not there", b.Request)
	case r.claimed:
		return fmt.Errorf("request %d was claimed before", b.Request)
	case b.Prompted && (r.owner.IsZero() || !strings.HasPrefix(r.asked.Operation, "tool.")):
		return fmt.Errorf("request %d is no tool call that was left to the owner", b.Request)
	case r.grant == nil && !b.Prompted:
		return fmt.Errorf("request %d was not granted", b.Request)
	case r.ended != "":
		return fmt.Errorf("request %d ended with %s", b.Request, r.ended)
	case r.grant != nil && (l.Time < r.grant.NotBefore || l.Time > r.grant.NotAfter):
		return fmt.Errorf("claimed at %d, the grant holds from %d to %d", l.Time, r.grant.NotBefore, r.grant.NotAfter)
	case b.ActionDigest != r.action:
		return errors.New("claim is of another action")
	case l.Agent != r.agent || key != r.key || l.Link != r.link:
		return errors.New("claim is by another agent, key or link")
	}
	r.claimed = true
	return nil
}
