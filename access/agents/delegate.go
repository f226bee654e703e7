package agents

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/internal/textfile"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// DefaultTTL is the usual lifetime of an agent's delegation and token.
const DefaultTTL = 90 * 24 * time.Hour

// InferenceActions allows model calls. It does not allow inference.resolve, which must be named.
const InferenceActions = "inference.*"

// ActionSubAgent lets a workload's token start sub-agents.
const ActionSubAgent = "subagent.start"

// optionalActions are those that a token has only if its delegation names them.
var optionalActions = []string{registry.ActionSubaccounts, subaccount.ActionCreate, ActionSubAgent}

// WithOptionalActions returns a token's sorted actions with exactly those optional ones that scopes name.
func WithOptionalActions(actions []string, scopes []registry.Scope) []string {
	actions = slices.DeleteFunc(slices.Clone(actions), func(action string) bool { return slices.Contains(optionalActions, action) })
	for _, action := range optionalActions {
		if slices.ContainsFunc(scopes, func(s registry.Scope) bool { return slices.Contains(s.Actions, action) }) {
			actions = append(actions, action)
		}
	}
	slices.Sort(actions)
	return actions
}

// actionsUnder returns the actions of an agent's token under a delegation. ActionSignUp is not among
// the optionalActions, because Apply uses those for sub-agents.
func actionsUnder(p *Profile, scopes []registry.Scope) []string {
	actions := slices.DeleteFunc(slices.Clone(tokenActions(p)), func(action string) bool { return action == subaccount.ActionSignUp })
	if slices.ContainsFunc(scopes, func(s registry.Scope) bool { return slices.Contains(s.Actions, subaccount.ActionSignUp) }) {
		actions = append(actions, subaccount.ActionSignUp)
	}
	return WithOptionalActions(actions, scopes)
}

// approvalActions are the events with which an agent requests and uses approvals.
var approvalActions = []string{oversight.Cancel, oversight.Claim, oversight.Comment, oversight.Report, oversight.Request}

// sandboxActions are the events with which an agent uses long-lived sandboxes.
var sandboxActions = []string{sandbox.Create, sandbox.Extend, sandbox.Kill}

// egressActions are the operations for which a sandbox's node asks approval in the agent's name.
var egressActions = []string{sandbox.ActionConnect, sandbox.ActionRequest}

// receiveActions are the events with which an agent keeps a mailbox and receives messages.
var receiveActions = []string{message.Keys, message.Ack, message.Close, message.Prekeys}

// defaultActions lets an agent spend, ask for approval and exchange messages. It has no other
// wildcard, so that kinds added by later releases are not granted implicitly.
var defaultActions = slices.Concat(
	[]string{InferenceActions, meter.Close, meter.Reserve, meter.Settle, sandbox.Claim, meter.Usage},
	approvalActions, sandboxActions, egressActions, message.Actions())

// tokenActions returns the sorted actions of an agent's token. The delegation can narrow them.
func tokenActions(p *Profile) []string {
	if p.actions != nil {
		return p.actions
	}
	actions := slices.Concat([]string{InferenceActions, meter.Close, meter.Reserve, meter.Usage}, approvalActions, sandboxActions)
	if class, err := meter.ParseDataClass(p.DataClass); err == nil {
		actions = append(actions, class.Action())
	}
	slices.Sort(actions)
	return actions
}

// impliesApprovals reports whether scopes name an operation, which only an approval request can
// use, and say nothing about approval events.
func impliesApprovals(scopes []registry.Scope) bool {
	operation := false
	for _, s := range scopes {
		for _, action := range s.Actions {
			switch family, _, _ := strings.Cut(action, "."); family {
			case "*", "approval":
				return false
			case "usage", "quota", "inference", "sandbox", "subaccount", "subagent":
			default:
				operation = operation || !isMessaging(action)
			}
		}
	}
	return operation
}

// ImpliedActions returns the sorted actions that a new agent gets in addition to those of its scope,
// because it cannot use the scope without them.
func ImpliedActions(actions []string) (implied []string) {
	for _, s := range withImplied([]registry.Scope{{Actions: actions}})[1:] {
		implied = append(implied, s.Actions...)
	}
	return slices.Compact(slices.Sorted(slices.Values(implied)))
}

// withImplied appends the scopes that the given ones need.
func withImplied(scopes []registry.Scope) []registry.Scope {
	if scopes = withMailbox(scopes); impliesApprovals(scopes) {
		scopes = append(scopes, registry.Scope{Actions: approvalActions})
	}
	return scopes
}

func isMessaging(action string) bool {
	return action == "message.*" || slices.Contains(message.Actions(), action)
}

// withMailbox adds a scope for the other events that the messaging actions in scopes need. The new
// scope has no caps, so it never includes message.send.
func withMailbox(scopes []registry.Scope) []registry.Scope {
	for _, s := range scopes {
		var needed []string
		for _, action := range s.Actions {
			switch {
			case action == message.Send:
				needed = append(append(needed, message.Open), receiveActions...)
			case isMessaging(action):
				needed = append(needed, receiveActions...)
			}
		}
		needed = slices.DeleteFunc(needed, func(action string) bool {
			family, _, _ := strings.Cut(action, ".")
			return slices.ContainsFunc(scopes, func(other registry.Scope) bool {
				names := func(a string) bool { return a == action || a == family+".*" || a == "*" }
				return other.Resource == s.Resource && slices.ContainsFunc(other.Actions, names)
			})
		})
		if len(needed) > 0 {
			scopes = append(scopes, registry.Scope{Resource: s.Resource, Actions: needed})
		}
	}
	return scopes
}

// ErrNoOwner reports that a top-level agent has nobody to delegate to it.
var ErrNoOwner = errors.New("the key of the agent's human owner is required")

// RenewError reports a problem that renewing the agent fixes.
type RenewError struct{ Agent, Cause string }

func (e *RenewError) Error() string { return fmt.Sprintf("agent %q: %s", e.Agent, e.Cause) }

// Delegation describes the delegation and token to issue.
type Delegation struct {
	Owner  Signer           // the delegating human or service; unused if there is a parent agent
	Scopes []registry.Scope // replaces the default; an empty resource means the agent's account
	TTL    time.Duration
	// DataClass names the class of the token. Empty keeps the current class, or means restricted.
	DataClass string
	// Supervised turns supervision of tool calls on or off. Nil keeps the current state.
	Supervised *bool
}

func (d Delegation) check() error {
	if d.TTL < time.Minute || d.TTL > registry.MaxTokenLife {
		return fmt.Errorf("lifetime %s is out of range: use 1m to %.0fh", d.TTL, time.Duration(registry.MaxTokenLife).Hours())
	}
	if _, err := meter.ParseDataClass(d.DataClass); err != nil && d.DataClass != "" {
		return err
	}
	return d.CheckScopes()
}

// CheckScopes returns why no delegation can have the scopes.
func (d Delegation) CheckScopes() error {
	for _, s := range d.Scopes {
		// Encoding a placeholder link validates the scope before anything is written.
		s.Resource, s.Actions = cmp.Or(s.Resource, "*"), slices.Compact(slices.Sorted(slices.Values(s.Actions)))
		link := registry.Link{
			V: 1, Suite: nhi.SuiteMLDSA65Ed25519, Ledger: nhi.Digest{1}, Tenant: nhi.ID{1}, Issuer: nhi.ID{1}, IssuerKey: nhi.KeyID{1},
			Subject: nhi.ID{2}, SubjectKey: nhi.KeyID{2}, NotBefore: 1, Expires: 2, Scopes: []registry.Scope{s},
		}
		if _, err := link.Encode(); err != nil {
			return fmt.Errorf("invalid scope %s: %w", textfile.Quote(strings.Join(s.Actions, ",")), err)
		}
	}
	return nil
}

// issuer is the identity that delegates. Profile and link are set if it is an agent.
type issuer struct {
	Signer
	profile Profile
	link    *registry.Link

	terms     *registry.Link // an earlier root link whose budgets, guards and other limits the new one keeps
	continues nhi.LinkID     // the ID of terms, if the authority extends it in place of the owner
}

func (m *Manager) issuer(ctx context.Context, parent string, owner Signer) (*issuer, error) {
	if parent == "" {
		if owner.ID.IsZero() {
			return nil, ErrNoOwner
		}
		return &issuer{Signer: owner}, nil
	}
	p, err := m.Store.Load(parent)
	if err != nil {
		return nil, fmt.Errorf("parent %w", err)
	}
	link, invalid, err := m.storedLink(ctx, p)
	switch {
	case err != nil:
		return nil, err
	case invalid != "":
		return nil, fmt.Errorf("parent %w", &RenewError{p.Name, "its delegation is not valid (" + invalid + ")"})
	case link.Depth >= link.MaxDepth:
		return nil, fmt.Errorf("parent agent %q cannot delegate: a chain has at most %d agents", p.Name, link.MaxDepth+1)
	}
	signer, err := readSigner(m.Store.KeyFile(p.Name))
	return &issuer{Signer: signer, profile: *p, link: link}, err
}

// renewingOwner returns who delegates again. An owner who was assigned needs no key, so they stay
// unless the caller changes the owner or has their key.
func renewingOwner(old *registry.Link, given Signer, change bool) Signer {
	if old.Origin != nil && old.Origin.Method == registry.OriginAssigned && !change && given.ID != old.Issuer {
		return Signer{ID: old.Issuer}
	}
	return given
}

// link returns the last link of a chain and, if the chain is not valid now, the reason.
func (m *Manager) link(ctx context.Context, id nhi.LinkID) (link *registry.Link, invalid string, err error) {
	chain, err := m.chain(ctx, id[:])
	if err != nil {
		return nil, "", err
	}
	raw := chain.GetLinks()[len(chain.GetLinks())-1].GetBody()
	if registry.LinkIDOf(raw) != id {
		return nil, "", fmt.Errorf("read delegation %s: the server returned a different one", id)
	}
	if !chain.GetLive() {
		invalid = cmp.Or(chain.GetReason(), "unknown reason")
	}
	link, err = registry.DecodeLink(raw)
	return link, invalid, err
}

// chain returns a delegation chain with at least one link.
func (m *Manager) chain(ctx context.Context, id []byte) (*cretov1.GetChainResponse, error) {
	r, err := cretov1.NewIdentityServiceClient(m.conn()).GetChain(ctx, &cretov1.GetChainRequest{Tenant: m.Tenant[:], LinkId: id})
	if err == nil && len(r.GetLinks()) == 0 {
		err = errors.New("the server returned an empty chain")
	}
	if err != nil {
		return nil, fmt.Errorf("read delegation %x: %w", id, err)
	}
	return r, nil
}

// scopesFor returns the scopes of a delegation to the agent with the given account. By default a
// sub-agent gets what its parent may do on the parent's account, limited to its own account.
func (i *issuer) scopesFor(account nhi.ID, asked []registry.Scope) []registry.Scope {
	scopes := withImplied(slices.Clone(asked))
	switch {
	case len(scopes) > 0:
	case i.link == nil:
		scopes = []registry.Scope{{Actions: defaultActions}}
	default:
		for _, s := range i.link.Scopes {
			if s.Resource == "*" || s.Resource == registry.AccountResource(i.profile.Account) {
				scopes = append(scopes, registry.Scope{Actions: s.Actions, Caps: s.Caps})
			}
		}
	}
	for n, s := range scopes {
		scopes[n].Resource = cmp.Or(s.Resource, registry.AccountResource(account))
		scopes[n].Actions = slices.Compact(slices.Sorted(slices.Values(s.Actions)))
	}
	slices.SortFunc(scopes, registry.Scope.Compare)
	return slices.CompactFunc(scopes, func(a, b registry.Scope) bool { return a.Compare(b) == 0 })
}

// ParseActions returns the scopes of a list that is separated by commas or spaces. An item is an action
// on the agent's account, or ACTION:RESOURCE.
func ParseActions(text string) (scopes []registry.Scope) {
	for _, item := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		action, resource, _ := strings.Cut(item, ":")
		i := slices.IndexFunc(scopes, func(s registry.Scope) bool { return s.Resource == resource })
		if i < 0 {
			i, scopes = len(scopes), append(scopes, registry.Scope{Resource: resource})
		}
		scopes[i].Actions = append(scopes[i].Actions, action)
	}
	return scopes
}

// AllowsModelCalls reports whether scopes let an agent call models through a gateway.
func AllowsModelCalls(scopes []registry.Scope) bool {
	return slices.ContainsFunc(scopes, func(s registry.Scope) bool {
		return (&registry.Token{Actions: s.Actions}).Covers(meter.CallReserve)
	})
}

func sameScopes(a, b []registry.Scope) bool {
	return slices.CompareFunc(a, b, registry.Scope.Compare) == 0
}

// delegate registers a new delegation and a token that expires with it, then stores both. It revokes
// the given delegations in the same change request.
func (m *Manager) delegate(ctx context.Context, authority *creto.Agent, from *issuer, p *Profile, scopes []registry.Scope, ttl time.Duration, revoke ...[]byte) error {
	if err := m.checkDeputyScopes(scopes); err != nil {
		return err
	}
	link, err := m.newLink(ctx, authority.LedgerID(), from, p, ttl)
	if err != nil {
		return err
	}
	link.Scopes = scopes
	id, err := m.registerLink(ctx, authority, from, link)
	if err != nil {
		return fmt.Errorf("create delegation: %w", err)
	}

	token, err := m.createToken(ctx, change.SignedBy(authority), p, id, link)
	if err != nil {
		return err
	}
	if err := revokeLinks(ctx, authority, id, revoke); err != nil {
		return err
	}
	next := *p
	next.Link, next.Supervised = id, isSupervised(scopes) || from.profile.Supervised
	// A handover's delegations are of no use without its later steps.
	if m.Authority.BeforeSecondAdmin != nil && !p.Handover {
		m.Authority.BeforeSecondAdmin(func() (string, error) { return m.Store.savePending(&next, token, p.Link.IsZero()) })
	}
	if err := m.keepToken(ctx, authority, p, token); err != nil {
		if errors.Is(err, change.ErrNotMade) {
			err = cmp.Or(m.Store.dropPending(&next), err)
		}
		return err
	}
	*p = next
	return cmp.Or(m.Store.save(p), m.Store.pending(id).removePending(p.Name))
}

// createToken creates a token that expires with its delegation.
func (m *Manager) createToken(ctx context.Context, to change.Submitter, p *Profile, id nhi.LinkID, link *registry.Link) (string, error) {
	token, err := registry.NewToken(rand.Reader, m.Tenant)
	if err != nil {
		return "", err
	}
	if err := change.Submit(ctx, to, registry.KindTokenCreate, nhi.ID{}, &registry.TokenCreateBody{
		Token: sha256.Sum256([]byte(token)), Agent: p.ID, Link: id, Account: p.Account,
		Actions: actionsUnder(p, link.Scopes), Expires: time.UnixMilli(link.Expires).UnixNano(),
	}); err != nil {
		return "", fmt.Errorf("create token: %w", err)
	}
	return token, nil
}

// assignLink registers a root link that its owner does not sign.
func (m *Manager) assignLink(ctx context.Context, to change.Submitter, from *issuer, link *registry.Link) (nhi.LinkID, error) {
	link.V, link.Origin = 1, &registry.Origin{Method: registry.OriginAssigned, By: m.Authority.ID}
	link.Sort()
	raw, err := link.Encode()
	if err != nil {
		return nhi.LinkID{}, err
	}
	return registry.LinkIDOf(raw), change.Submit(ctx, to, registry.KindAssignLink, nhi.ID{}, &registry.AssignLinkBody{Body: raw, Continues: from.continues})
}

// registerLink signs and registers a link. For an owner without a key, the authority assigns it.
func (m *Manager) registerLink(ctx context.Context, authority *creto.Agent, from *issuer, link *registry.Link) (nhi.LinkID, error) {
	if from.Key == nil {
		return m.assignLink(ctx, change.SignedBy(authority), from, link)
	}
	if from.link == nil && m.Authority.Key == nil {
		return nhi.LinkID{}, errors.New("a passkey cannot approve a delegation that its owner signs; name an owner who has no signing key, or pass --without-owner to renew")
	}
	if err := m.Authority.flush(); err != nil { // a parent can delegate only to a registered agent
		return nhi.LinkID{}, err
	}
	raw, signature, id, err := registry.SignLink(from.Key, link)
	if err != nil {
		return id, err
	}
	b := &registry.RegisterLinkBody{Body: raw, Signature: signature, Evidence: registry.Evidence{Kind: registry.CompositeKey}}
	if from.link == nil {
		if b.Countersignature, err = registry.Countersign(m.Authority.Key, id); err != nil {
			return id, err
		}
	}
	// The ledger accepts a deputy's countersignature only in the deputy's own event.
	sender := authority
	if from.link != nil || !m.Authority.Deputy {
		if sender, err = m.connect(ctx, from.Signer, from.profile.Link); err != nil {
			return id, err
		}
	}
	return id, submit(ctx, sender, registry.KindRegisterLink, b)
}

// checkDeputyScopes rejects what the ledger would refuse from a deputy, and names the action.
func (m *Manager) checkDeputyScopes(scopes []registry.Scope) error {
	for _, s := range scopes {
		if i := slices.IndexFunc(s.Actions, registry.Administrative); i >= 0 && m.Authority.Deputy {
			return fmt.Errorf("the scope %q covers an administrative action, which only the tenant's authority can grant; "+
				"name other actions, or sign as the authority", s.Actions[i])
		}
	}
	return nil
}

// newLink returns an unsigned link to the agent's current key that is valid for ttl of ledger time.
func (m *Manager) newLink(ctx context.Context, ledger nhi.Digest, from *issuer, p *Profile, ttl time.Duration) (*registry.Link, error) {
	r, err := m.identity(ctx, p.ID)
	if status.Code(err) == codes.NotFound && m.Authority.Requests != nil && !p.remote { // the same request registers it
		subject, readErr := readSigner(m.Store.KeyFile(p.Name))
		now, err := m.now(ctx)
		if err = cmp.Or(readErr, err); err != nil {
			return nil, err
		}
		return m.linkTo(ledger, from, p.ID, subject.Key.Public().ID(), time.Unix(0, now), ttl), nil
	}
	if err != nil {
		return nil, err
	}
	if status := r.GetIdentity().GetStatus(); status != registry.Active.String() {
		return nil, fmt.Errorf("agent %q is %s", p.Name, status)
	}
	var key nhi.KeyID
	copy(key[:], r.GetIdentity().GetKeyId())
	if !p.remote {
		subject, err := readSigner(m.Store.KeyFile(p.Name))
		if err != nil {
			return nil, err
		}
		if subject.Key.Public().ID() != key {
			return nil, fmt.Errorf("%s is not the current key of agent %q; replace it with the rotated key", m.Store.KeyFile(p.Name), p.Name)
		}
	}
	return m.linkTo(ledger, from, p.ID, key, time.Unix(0, r.GetRead().GetTimeNs()), ttl), nil
}

// linkTo returns an unsigned link without new scopes. The key is zero for an agent that has none.
func (m *Manager) linkTo(ledger nhi.Digest, from *issuer, agent nhi.ID, key nhi.KeyID, now time.Time, ttl time.Duration) *registry.Link {
	var nonce [16]byte
	rand.Read(nonce[:]) // never fails
	notBefore, expires := now.Add(-time.Minute).UnixMilli(), now.Add(ttl).UnixMilli()
	if from.link != nil {
		link := registry.Child(from.link, from.profile.Link, agent, key, nonce)
		link.NotBefore, link.Expires = max(notBefore, link.NotBefore), min(expires, link.Expires)
		return link
	}
	if from.terms != nil {
		link := *from.terms
		link.Suite, link.IssuerKey, link.Origin = 0, nhi.KeyID{}, nil
		link.SubjectKey, link.Nonce, link.NotBefore, link.Expires = key, nonce, max(notBefore, link.NotBefore), expires
		return &link
	}
	return &registry.Link{
		Ledger: ledger, Tenant: m.Tenant, Issuer: from.ID, Subject: agent, SubjectKey: key, Nonce: nonce,
		NotBefore: notBefore, Expires: expires, Redelegate: true, MaxDepth: registry.MaxLinks - 1,
	}
}
