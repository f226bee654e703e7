package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Cluster reads what a tenant's decisions depend on. It writes nothing.
type Cluster struct {
	Conn   grpc.ClientConnInterface
	Tenant nhi.ID

	preloaded map[nhi.ID]*cretov1.GetAuthorityResponse // by account
}

// Published returns the tenant's policy, and its epoch, which is 0 for the default policy.
func (c Cluster) Published(ctx context.Context) (*Source, uint64, error) {
	r, err := cretov1.NewOversightServiceClient(c.Conn).GetPolicy(ctx, &cretov1.GetPolicyRequest{Tenant: c.Tenant[:]})
	if err != nil {
		return nil, 0, err
	}
	chains, err := FormatChains(r.GetChains())
	if err != nil {
		return nil, 0, err
	}
	totals, err := FormatTotals(r.GetTotals())
	const name = "of the published policy"
	return &Source{Hard: r.GetHard(), Soft: r.GetSoft(), Chains: chains, Totals: totals, ChainsName: name, TotalsName: name}, r.GetEpoch(), err
}

// Current returns the tenant's policy, compiled.
func (c Cluster) Current(ctx context.Context) (*Policy, error) {
	source, _, err := c.Published(ctx)
	if err != nil {
		return nil, err
	}
	b, err := source.Encode(nhi.ParseID)
	if err != nil {
		return nil, err
	}
	return Compile(b)
}

func (c Cluster) tenant(ctx context.Context) (*cretov1.GetTenantResponse, error) {
	return cretov1.NewIdentityServiceClient(c.Conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})
}

// Requester is an identity, the delegation that it acts under and the account that it charges.
type Requester struct {
	ID, Account nhi.ID
	Link        nhi.LinkID
}

// RequesterOf returns an agent with the delegation and account of its newest token.
func RequesterOf(agent agents.Info) Requester {
	by := Requester{ID: agent.ID, Account: agent.Account}
	if n := len(agent.Chain); n > 0 {
		copy(by.Link[:], agent.Chain[n-1].GetLinkId())
	}
	return by
}

// Explanation is a policy's decision and what else would affect an approval request.
type Explanation struct {
	*Result
	// Obstacles are the reasons, other than policy, why the request would be refused.
	Obstacles []string
	// Covered says whether the delegation covers the action. It is nil if there is none to check.
	Covered *bool
	Steps   []Asked
}

// Refused is the decision about an action that the policy does not deny but an obstacle prevents.
const Refused = "refused"

// Decision returns the policy's outcome, or Refused.
func (e *Explanation) Decision() string {
	if len(e.Obstacles) > 0 && (e.Outcome == Allow || e.Outcome == Confirm || e.Outcome == Approval) {
		return Refused
	}
	return string(e.Outcome)
}

// Asked is one step of a chain that must approve.
type Asked struct {
	Chain  string
	Number int // from 1
	kind.Step
	// Excluded has the reason why each removed human would not be asked. With a cluster, Eligible
	// includes group members and substitutes.
	Excluded map[nhi.ID]string
}

// Explain explains an action of AnyAgent without a cluster.
func (p *Policy) Explain(a Action) (*Explanation, error) { return p.explain(AnyAgent(), a) }

func (p *Policy) explain(who Principal, a Action) (*Explanation, error) {
	r, err := p.Evaluate(who, a)
	if err != nil {
		return nil, err
	}
	e := &Explanation{Result: r}
	if isMessage(a) && (r.Outcome == Approval || r.Outcome == Confirm) {
		e.Obstacles = []string{noMessageApproval}
		return e, nil
	}
	if r.Outcome == Confirm {
		if who.Chain == nil || who.Chain.RootType != registry.Human {
			e.Obstacles = []string{"the action is left to the agent's owner, but no person is at the root of its delegation"}
		}
		return e, nil
	}
	for _, name := range r.Chains {
		i := slices.IndexFunc(p.chains, func(c kind.Chain) bool { return c.Name == name })
		if i < 0 {
			e.Obstacles = append(e.Obstacles, fmt.Sprintf("the delegation requires chain %q, which the policy does not define", name))
			continue
		}
		for n, s := range p.chains[i].Steps {
			e.Steps = append(e.Steps, Asked{Chain: name, Number: n + 1, Step: s})
		}
	}
	return e, nil
}

// Explain explains an action of a requester, or of AnyAgent if the requester is zero.
func (c Cluster) Explain(ctx context.Context, p *Policy, by Requester, a Action) (*Explanation, error) {
	// An account as the resource also replaces the requester's account in the delegation check.
	target, isAccount := oversight.ResourceAccount(a.Resource)
	if !isAccount {
		target = by.Account
	}
	auth, err := c.authority(ctx, by, by.Account, target)
	if err != nil {
		return nil, err
	}
	a.Ancestors = pathOf(auth, target)[1:]
	t, err := c.tenant(ctx)
	if optional(err) != nil {
		return nil, err
	}
	a.level = t.GetActiveLevel()
	who := AnyAgent()
	if !by.ID.IsZero() {
		if who, err = principalOf(by.ID, auth); err != nil {
			return nil, err
		}
	}
	var record *cretov1.Team
	if who.Team, record, err = c.teamOf(ctx, by, who.Chain, cmp.Or(by.Account, target)); err != nil {
		return nil, err
	}
	e, err := p.explain(who, a)
	if err != nil {
		return nil, err
	}
	e.resolveTeamSteps(record, !by.ID.IsZero())
	members := []nhi.ID{by.ID}
	// A node checks the delegation's guards, but its scopes matter only for an approval.
	if chain := who.Chain; chain != nil && !by.ID.IsZero() && authz.IsSandboxAction(a.Operation) && e.Outcome != Approval && e.Outcome != Confirm {
		members = chain.Members()
	} else if chain != nil && !by.ID.IsZero() {
		members, e.Covered = chain.Members(), new(true)
		last := chain.Links[len(chain.Links)-1]
		requests := []registry.Request{
			{Action: kind.Request, Account: by.Account},
			{Action: a.Operation, Resource: a.Resource, Account: target},
		}
		if isMessage(a) {
			requests = messageRequests(by.Account)
		}
		for _, r := range requests {
			r.Signer, r.Ledger, r.Tenant, r.Link = by.ID, last.Ledger, c.Tenant, by.Link
			r.At, r.Tree = auth.GetRead().GetTimeNs(), pathOf(auth, r.Account)
			if err := chain.Allows(r); err != nil {
				*e.Covered = false
				e.Obstacles = append(e.Obstacles, fmt.Sprintf("the delegation does not allow %s here (%s)", r.Action, registry.CodeOf(err)))
			}
		}
	}
	if err := c.addControls(ctx, e, members); err != nil {
		return nil, err
	}
	return e, c.addApprovers(ctx, e, members)
}

// authority reads a requester's delegation and the ancestors of accounts.
func (c Cluster) authority(ctx context.Context, by Requester, accounts ...nhi.ID) (*cretov1.GetAuthorityResponse, error) {
	if auth := c.preloaded[by.Account]; auth != nil && by.ID.IsZero() {
		return auth, nil
	}
	rpc := cretov1.NewIdentityServiceClient(c.Conn)
	req := &cretov1.GetAuthorityRequest{Tenant: c.Tenant[:], Identity: by.ID[:], ReadTeams: true}
	if by.ID.IsZero() { // the call needs some identity
		t, err := c.tenant(ctx)
		if err != nil {
			return nil, err
		}
		req.Identity = t.GetAuthorityId()
	}
	if !by.Link.IsZero() {
		req.LinkId = by.Link[:]
	}
	for _, id := range accounts {
		req.Accounts = append(req.Accounts, id[:])
	}
	return rpc.GetAuthority(ctx, req)
}

func pathOf(auth *cretov1.GetAuthorityResponse, account nhi.ID) registry.Path {
	path := registry.Path{account}
	if i := slices.IndexFunc(auth.GetPaths(), func(p *cretov1.AccountPath) bool { return names.ToID(p.GetAccount()) == account }); i >= 0 {
		for _, id := range auth.GetPaths()[i].GetAbove() {
			path = append(path, names.ToID(id))
		}
	}
	return path
}

func principalOf(id nhi.ID, auth *cretov1.GetAuthorityResponse) (who Principal, err error) {
	if !auth.GetLive() {
		return who, fmt.Errorf("%s cannot act: its identity or delegation is not valid (%s)", id, auth.GetReason())
	}
	who.ID = id
	who.Type, _ = registry.ParseType(auth.GetIdentityType())
	for _, text := range auth.GetGuards() {
		g, err := authz.CompileGuard([]byte(text))
		if err != nil {
			return who, err
		}
		who.Guards = append(who.Guards, g)
	}
	var links []registry.ChainLink
	for _, l := range auth.GetLinks() {
		links = append(links, registry.ChainLink{Body: l.GetBody(), Within: l.GetWithin()})
	}
	if len(links) > 0 {
		root, _ := registry.ParseType(auth.GetRootType())
		who.Chain, err = registry.ChainOf(root, links)
	}
	return who, err
}

// optional drops the error of a call that the caller's role does not allow.
func optional(err error) error {
	if status.Code(err) == codes.PermissionDenied {
		return nil
	}
	return err
}

func (c Cluster) addControls(ctx context.Context, e *Explanation, members []nhi.ID) error {
	r, err := cretov1.NewApprovalServiceClient(c.Conn).GetControls(ctx, &cretov1.GetControlsRequest{Tenant: c.Tenant[:]})
	for _, k := range r.GetKillSwitches() {
		if k.GetAgent() == "" || slices.ContainsFunc(members, func(id nhi.ID) bool { return id.String() == k.GetAgent() }) {
			e.Obstacles = append(e.Obstacles, fmt.Sprintf("a kill switch was set at index %d", k.GetIndex()))
		}
	}
	return optional(err)
}

func (c Cluster) addApprovers(ctx context.Context, e *Explanation, members []nhi.ID) error {
	if len(e.Steps) == 0 {
		return nil
	}
	d, err := c.directory(ctx)
	if optional(err) != nil {
		return err
	}
	d.requesters = members
	for _, name := range e.Chains {
		var chain kind.Chain
		for i := range e.Steps {
			if s := &e.Steps[i]; s.Chain == name {
				d.expand(s)
				chain.Steps = append(chain.Steps, s.Step)
			}
		}
		if _, ok := chain.Feasible(0); !ok && !kind.AsksTeam(chain) && len(chain.Steps) > 0 && len(d.humans) > 0 {
			e.Obstacles = append(e.Obstacles, fmt.Sprintf("chain %q has too few humans who can vote", name))
		}
	}
	return nil
}

// directory is a tenant's approvers at one time.
type directory struct {
	humans     map[nhi.ID]*cretov1.Approver
	barred     map[nhi.ID]string // why a human's vote would not count
	requesters []nhi.ID          // the delegation chain
	now        int64
}

func (c Cluster) directory(ctx context.Context) (directory, error) {
	d, err := c.approvers(ctx)
	if err != nil {
		return d, err
	}
	d.barred, err = c.barred(ctx)
	return d, optional(err)
}

// Groups returns the members of each group that the chains ask. It returns nil if the caller cannot
// list approvers.
func (c Cluster) Groups(ctx context.Context, chains []kind.Chain) (map[string][]nhi.ID, error) {
	groups := make(map[string][]nhi.ID)
	for _, chain := range chains {
		for _, step := range chain.Steps {
			for _, name := range step.Groups {
				if !step.Team {
					groups[name] = nil
				}
			}
		}
	}
	if len(groups) == 0 {
		return groups, nil
	}
	d, err := c.approvers(ctx)
	if err != nil {
		return nil, optional(err)
	}
	for name := range groups {
		groups[name] = slices.DeleteFunc(d.members(name), func(id nhi.ID) bool { return d.humans[id].GetStatus() == registry.Revoked.String() })
	}
	return groups, nil
}

// approvers returns a directory in which nobody is barred.
func (c Cluster) approvers(ctx context.Context) (directory, error) {
	d := directory{humans: make(map[nhi.ID]*cretov1.Approver)}
	req := &cretov1.ListApproversRequest{Tenant: c.Tenant[:]}
	for r, err := range paging.Pages(ctx, cretov1.NewApprovalServiceClient(c.Conn).ListApprovers, req) {
		if err != nil {
			return d, err
		}
		for _, a := range r.GetApprovers() {
			if id, err := nhi.ParseID(a.GetId()); err == nil {
				d.humans[id], d.now = a, r.GetRead().GetTimeNs()
			}
		}
	}
	return d, nil
}

// barred returns the humans who are unconfirmed or lack a role that can vote.
func (c Cluster) barred(ctx context.Context) (map[nhi.ID]string, error) {
	t, err := c.tenant(ctx)
	if err != nil {
		return nil, err
	}
	barred := make(map[nhi.ID]string)
	req := &cretov1.ListIdentitiesRequest{Tenant: c.Tenant[:], Type: registry.Human.String(), PageSize: 1000}
	for who, err := range paging.Items(ctx, cretov1.NewIdentityServiceClient(c.Conn).ListIdentities, req, (*cretov1.ListIdentitiesResponse).GetIdentities) {
		if err != nil {
			return nil, err
		}
		var held roles.Set
		for _, name := range who.GetRoles() {
			if role, err := roles.Parse(name); err == nil {
				held |= roles.SetOf(role)
			}
		}
		if who.GetUnconfirmed() {
			barred[names.ToID(who.GetId())] = "unconfirmed"
		} else if held&oversight.VoterRoles == 0 && (t.GetStrict() || held&ledger.NarrowRoles != 0) {
			barred[names.ToID(who.GetId())] = "no role that can vote"
		}
	}
	return barred, nil
}

// members returns the humans who are in any of the groups, sorted.
func (d directory) members(groups ...string) (ids []nhi.ID) {
	for id, a := range d.humans {
		if slices.ContainsFunc(slices.Concat(a.GetGroups(), a.GetClaimedGroups()), func(g string) bool { return slices.Contains(groups, g) }) {
			ids = kind.Union(ids, []nhi.ID{id})
		}
	}
	return ids
}

// expand adds group members and substitutes to a step, and removes humans who cannot vote.
func (d directory) expand(s *Asked) {
	candidates := kind.Union(s.Eligible, d.members(s.Groups...))
	s.Eligible, s.Excluded = nil, make(map[nhi.ID]string)
	for _, id := range candidates {
		why := d.exclusion(id)
		if why == "away" {
			s.Excluded[id] = why
			if id, _ = nhi.ParseID(d.humans[id].GetSubstitute()); id.IsZero() {
				continue
			}
			why = d.exclusion(id)
		}
		if why != "" {
			s.Excluded[id] = why
		} else {
			s.Eligible = kind.Union(s.Eligible, []nhi.ID{id})
		}
	}
}

func (d directory) exclusion(id nhi.ID) string {
	switch a := d.humans[id]; {
	case slices.Contains(d.requesters, id):
		return "in the delegation chain"
	case a != nil && a.GetStatus() != registry.Active.String():
		return a.GetStatus()
	case d.barred[id] != "":
		return d.barred[id]
	case d.now < a.GetAwayUntilNs():
		return "away"
	}
	return ""
}

// Preload reads at once what Uncovered needs for any agent of some accounts. Use the result only for that.
func (c Cluster) Preload(ctx context.Context, accounts []nhi.ID) (Cluster, error) {
	preloaded := make(map[nhi.ID]*cretov1.GetAuthorityResponse)
	for batch := range slices.Chunk(accounts, 100) { // the limit of GetAuthority
		auth, err := c.authority(ctx, Requester{}, batch...)
		if err != nil {
			return c, err
		}
		for _, account := range batch {
			preloaded[account] = auth
		}
	}
	c.preloaded = preloaded
	return c, nil
}
