package authn

// Delegation says how an agent came to act for the root of its chain. Call tokens have these values.
type Delegation string

// The ways to delegate.
const (
	BySignIn Delegation = "sign_in"  // the personal agent of a sign-in
	Direct   Delegation = "direct"   // the root signed the delegation, or assigned the agent to themselves
	Accepted Delegation = "accepted" // an administrator assigned the agent, and the person accepted it
	Assigned Delegation = "assigned" // an administrator assigned the agent, and the person has not accepted it
)
