// Package kind defines the events with which people sign in through their identity provider.
package kind

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// The kinds. An administrator signs Rules and GroupRoles, and a node signs the others.
const (
	Rules   = "access.rules"
	Person  = "access.person"
	Agent   = "access.agent"
	Token   = "access.token"
	SignOut = "access.sign_out"

	EndLogin = "access.end_login" // level.Leavers

	GroupRoles = "access.group_roles" // level.ReadingRoles
	RoleToken  = "access.role_token"  // level.ReadingRoles

	AcceptAgent = "access.accept_agent" // level.MCPAuthority

	SenderToken = "access.sender_token" // level.ChangeRequests
)

// Unconfirmed is the system leaf that revokes a person's access after a deferred refusal. It exists
// from level.ExpiredLogins.
const Unconfirmed = "system.access.unconfirmed"

// AccountType is the type of the personal accounts that sign-in creates and manages.
const AccountType = "sign-in"

// Body is the body of one of the kinds.
type Body interface {
	Kind() string
	Check() error
}

// PersonBody creates a person without a key, or updates one from their provider's claims.
type PersonBody struct {
	Human   nhi.ID     `cbor:"1,keyasint"`
	Subject nhi.Digest `cbor:"2,keyasint"`           // oversight/kind.SubjectDigest
	Rule    string     `cbor:"3,keyasint,omitempty"` // the group of the matching rule; empty if none matches
	Groups  []string   `cbor:"4,keyasint,omitempty"` // for approval chains; ascending
	// Matches are the people whom a new person resembles. They hold the sign-in, from level.JoinedPeople on.
	// From level.OneVote they also hold a person who exists.
	Matches []nhi.ID `cbor:"5,keyasint,omitempty"`
	// Approves is a team that has one of Groups as its approvers, if no rule matches. It needs level.Teams.
	Approves nhi.ID `cbor:"6,keyasint,omitzero"`
}

// MaxMatches is the most people that a PersonBody can match.
const MaxMatches = 8

// AgentBody creates a person's personal agent, and its account unless it replaces a revoked agent.
type AgentBody struct {
	Human   nhi.ID `cbor:"1,keyasint"`
	Agent   nhi.ID `cbor:"2,keyasint"`
	Account nhi.ID `cbor:"3,keyasint"`
}

// TokenBody issues a token to a personal agent, after its provider has confirmed the person.
type TokenBody struct {
	Human    nhi.ID     `cbor:"1,keyasint"`
	Agent    nhi.ID     `cbor:"2,keyasint"`
	Token    nhi.Digest `cbor:"3,keyasint"` // SHA-256 of its text
	Provider string     `cbor:"4,keyasint"` // the issuer URL
	Device   bool       `cbor:"5,keyasint,omitempty"`
	Refresh  bool       `cbor:"6,keyasint,omitempty"` // the person was not present
	// Login and Server are set if an MCP client signed in for one server. They need level.MCPAuthority.
	// From level.ExpiredLogins, every other token has Login too.
	Login  nhi.Digest `cbor:"7,keyasint,omitzero"`
	Server string     `cbor:"8,keyasint,omitempty"`
}

// AcceptAgentBody lets an agent that an administrator assigned to a person use that person's
// connections to MCP servers, or withdraws that.
type AcceptAgentBody struct {
	Human    nhi.ID `cbor:"1,keyasint"`
	Agent    nhi.ID `cbor:"2,keyasint"`
	Withdraw bool   `cbor:"3,keyasint,omitempty"`
}

// SignOutBody ends a short-lived token.
type SignOutBody struct {
	Token nhi.Digest `cbor:"1,keyasint"`
}

// EndLoginBody ends a login, so that its refresh credential gets no more tokens.
type EndLoginBody struct {
	Human   nhi.ID     `cbor:"1,keyasint"`
	Login   nhi.Digest `cbor:"2,keyasint"`
	Refused bool       `cbor:"3,keyasint,omitempty"` // the provider refused a refresh; otherwise a logout
}

// UnconfirmedBody is the body of Unconfirmed.
type UnconfirmedBody struct {
	Human nhi.ID `cbor:"1,keyasint"`
}

// Issued is the detail of an accepted Token event.
type Issued struct {
	Account nhi.ID     `cbor:"1,keyasint"`
	Link    nhi.LinkID `cbor:"2,keyasint"`
	Expires int64      `cbor:"3,keyasint"` // ns
}

// Kind implements Body.
func (*PersonBody) Kind() string { return Person }

// Kind implements Body.
func (*AgentBody) Kind() string { return Agent }

// Kind implements Body.
func (*TokenBody) Kind() string { return Token }

// Kind implements Body.
func (*SignOutBody) Kind() string { return SignOut }

// Kind implements Body.
func (*EndLoginBody) Kind() string { return EndLogin }

// Kind implements Body.
func (*AcceptAgentBody) Kind() string { return AcceptAgent }

// Check implements Body.
func (b *AcceptAgentBody) Check() error {
	if b.Human.IsZero() || b.Agent.IsZero() {
		return errors.New("the person or agent is missing")
	}
	return nil
}

// Check implements Body.
func (b *PersonBody) Check() error {
	if b.Human.IsZero() || b.Subject == (nhi.Digest{}) {
		return errors.New("the person or their subject is missing")
	}
	if len(b.Matches) > MaxMatches {
		return fmt.Errorf("the person matches more than %d people", MaxMatches)
	}
	if b.Rule != "" {
		if err := checkGroup(b.Rule); err != nil {
			return err
		}
	}
	return oversight.CheckGroups(b.Groups)
}

// Check implements Body.
func (b *AgentBody) Check() error {
	if b.Human.IsZero() || b.Agent.IsZero() || b.Account.IsZero() {
		return errors.New("the person, agent or account is missing")
	}
	return nil
}

// Check implements Body.
func (b *TokenBody) Check() error {
	if b.Human.IsZero() || b.Agent.IsZero() || b.Token == (nhi.Digest{}) {
		return errors.New("the person, agent or token is missing")
	}
	if b.Provider == "" || len(b.Provider) > registry.MaxProvider || !visibleASCII(b.Provider) {
		return fmt.Errorf("the provider's issuer must be 1 to %d visible ASCII characters", registry.MaxProvider)
	}
	if b.Server != "" && b.Login == (nhi.Digest{}) || len(b.Server) > 64 || !visibleASCII(b.Server) {
		return errors.New("an MCP client's token needs a login and the name of a server")
	}
	return nil
}

// Check implements Body.
func (b *SignOutBody) Check() error {
	if b.Token == (nhi.Digest{}) {
		return errors.New("the token is missing")
	}
	return nil
}

// Check implements Body.
func (b *EndLoginBody) Check() error {
	if b.Human.IsZero() || b.Login == (nhi.Digest{}) {
		return errors.New("the person or login is missing")
	}
	return nil
}

// Encode checks a body and returns its canonical form.
func Encode(b Body) ([]byte, error) {
	if err := b.Check(); err != nil {
		return nil, err
	}
	return canon.Marshal(b)
}

// Decode parses and checks the body of a kind.
func Decode(kind string, raw []byte) (Body, error) {
	var b Body
	switch kind {
	case Rules:
		b = new(RulesBody)
	case Person:
		b = new(PersonBody)
	case Agent:
		b = new(AgentBody)
	case Token:
		b = new(TokenBody)
	case SignOut:
		b = new(SignOutBody)
	case EndLogin:
		b = new(EndLoginBody)
	case GroupRoles:
		b = new(GroupRolesBody)
	case RoleToken:
		b = new(RoleTokenBody)
	case SenderToken:
		b = new(SenderTokenBody)
	case AcceptAgent:
		b = new(AcceptAgentBody)
	default:
		return nil, fmt.Errorf("unknown kind %q", kind)
	}
	if err := canon.UnmarshalMax(raw, b, nhi.MaxPayloadBytes); err != nil {
		return nil, fmt.Errorf("decode %s: %w", kind, err)
	}
	return b, b.Check()
}

func visibleASCII(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
