package calltoken

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
)

// Lifetime is how long a token is valid.
const Lifetime = time.Minute

// Identity is a person, an agent or a service.
type Identity struct {
	ID    string `json:"sub"`
	Type  string `json:"sub_type"`
	Name  string `json:"name,omitempty"`
	Email string `json:"email,omitempty"`
}

// Actor is an agent that acts for the subject. Prior is the agent that delegated to it (RFC 8693).
type Actor struct {
	Identity
	Prior *Actor `json:"act,omitempty"`
}

// Caller is the root of a delegation chain, and the agent at its end.
type Caller struct {
	Identity
	Actor *Actor `json:"act"`
	// Delegation says how the first agent came to act for the subject. It is empty without a delegation.
	Delegation string `json:"delegation,omitempty"`
}

// Approval is a request that people approved.
type Approval struct {
	Request   uint64     `json:"request"`
	Approvers []Approver `json:"approvers"`
	// ByOwner means that the subject confirmed their own agent's call, without a second person.
	ByOwner bool `json:"by_owner,omitempty"`
}

// Approver is a person whose vote counted.
type Approver struct {
	Identity
	Assurance  string `json:"assurance"`
	Standing   bool   `json:"standing,omitempty"`
	BreakGlass bool   `json:"break_glass,omitempty"`
}

// Call is a claimed action.
type Call struct {
	Caller   Caller
	Action   *Action
	Approval *Approval // nil if policy allowed the action

	RequestDigest nhi.Digest
	Index         uint64    // of the claim
	Time          time.Time // of the claim
}

type claims struct {
	Issuer   string `json:"iss"`
	Audience string `json:"aud"`
	ID       string `json:"jti"`
	IssuedAt int64  `json:"iat"`
	Expires  int64  `json:"exp"`
	Caller

	Scope    string    `json:"scope,omitempty"`
	Details  []*Action `json:"authorization_details,omitempty"`
	Approval *Approval `json:"approval,omitempty"`
	LogIndex uint64    `json:"log_index,omitempty"`
}

// SignCall returns a call token. Its ID and times depend only on the claim, so a retry at any node
// gets no second use of it.
func (i *Issuer) SignCall(tenant nhi.ID, c *Call) (string, error) {
	expires := c.Time.Add(Lifetime).Unix()
	if i.Now().Unix() >= expires {
		return "", status.Error(codes.FailedPrecondition, "no call token: the action was claimed over a minute ago; report it, and request it again")
	}
	// The time tells apart two claims that have the same index because of a restore.
	id := sha256.Sum256(fmt.Appendf(nil, "creto/call-token/jti/v1/%x/%d/%d", c.RequestDigest[:], c.Index, c.Time.UnixNano()))
	return i.sign(tenant, &claims{
		Audience: c.Action.audience, ID: base64.RawURLEncoding.EncodeToString(id[:16]), IssuedAt: c.Time.Unix(), Expires: expires,
		Caller: c.Caller, Details: []*Action{c.Action}, Approval: c.Approval, LogIndex: c.Index,
	})
}

// SignIdentity returns an identity token for an MCP server. Its scope has those of the allowed
// operations that are methods of that server.
func (i *Issuer) SignIdentity(tenant nhi.ID, caller Caller, server string, allowed []string) (string, error) {
	if err := CheckServer(server); err != nil {
		return "", err
	}
	var scope []string
	for _, operation := range allowed {
		// A tool's operation never has a slash.
		if method, ok := strings.CutPrefix(operation, mcpPrefix+server+"."); ok && strings.Contains(method, "/") {
			scope = append(scope, operation)
		}
	}
	now := i.Now()
	return i.sign(tenant, &claims{
		Audience: mcpPrefix + server, ID: rand.Text(), IssuedAt: now.Unix(), Expires: now.Add(Lifetime).Unix(),
		Caller: caller, Scope: strings.Join(scope, " "),
	})
}

// CheckServer returns a gRPC status unless a text can be the name of an MCP server.
func CheckServer(name string) error {
	if !serverName.MatchString(name) {
		return status.Errorf(codes.InvalidArgument, "%q is not the name of an MCP server; use a letter and then a-z, 0-9, _ and -", name)
	}
	return nil
}
