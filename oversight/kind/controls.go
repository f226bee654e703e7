package kind

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// The event kinds of standing grants and the kill switch. They need feature level 3.
const (
	Standing       = "approval.standing"
	RevokeStanding = "approval.standing.revoke"
	Stop           = "oversight.stop"
)

// MaxStandingUses is the most requests that one standing grant can approve.
const MaxStandingUses = 10_000

// StandingBody casts a person's approval in advance on each new request that matches. It fills
// only that person's seat, and only in chains whose MaxStanding allows its duration.
type StandingBody struct {
	Agent     nhi.ID `cbor:"1,keyasint"`
	Operation string `cbor:"2,keyasint"`
	Resource  string `cbor:"3,keyasint"` // exact, or a prefix followed by *
	// Equal and AtMost are canonical JSON objects. Each named parameter must be present and equal
	// the value, or be an integer from 0 to the value. Other parameters are unrestricted.
	Equal    []byte `cbor:"4,keyasint,omitempty"`
	AtMost   []byte `cbor:"5,keyasint,omitempty"`
	Uses     uint32 `cbor:"6,keyasint"`
	Duration int64  `cbor:"7,keyasint"` // ns from the event's time
	// Always makes it an owner's confirmation in advance, for all of their agents and until it is revoked.
	// It counts only in the OwnerChain. Agent is then the owner, and only Operation and Command are set.
	// Command is an entry of context.parsed.commands; without it, the grant covers the whole tool. Both
	// need feature level 5.
	Always  bool   `cbor:"8,keyasint,omitzero"`
	Command string `cbor:"9,keyasint,omitempty"`
	By      Actor  `cbor:"20,keyasint,omitzero"`
}

// Kind implements Body.
func (*StandingBody) Kind() string { return Standing }

// Actor implements Act.
func (b *StandingBody) Actor() *Actor { return &b.By }

func (b *StandingBody) check() error {
	if b.Always || b.Command != "" {
		return b.checkAlways()
	}
	if _, err := (&Action{Operation: b.Operation, Resource: b.Resource, Agent: b.Agent, Parameters: []byte("{}")}).Check(); err != nil {
		return err
	}
	switch {
	case strings.Contains(strings.TrimSuffix(b.Resource, "*"), "*"):
		return invalid("resource", "can have * only at its end")
	case b.Uses == 0 || b.Uses > MaxStandingUses:
		return invalid("uses", fmt.Sprintf("must be 1 to %d", MaxStandingUses))
	case b.Duration < int64(MinTTL) || b.Duration > int64(MaxTTL):
		return invalid("duration", "is outside "+MinTTL.String()+" to "+MaxTTL.String())
	}
	_, limits, err := b.conditions()
	for _, limit := range limits {
		if n, ok := limit.(int64); !ok || n < 0 {
			return invalid("limits", "must be integers of 0 or more")
		}
	}
	return err
}

// erasableCommand starts a Command that is the digest of an addendum. A new field would keep released
// verifiers from decoding the grant.
const erasableCommand = "addendum:"

// SetCommandDigest makes an addendum of the event hold the command, so that it can be erased. Nodes
// match such a grant from feature level 7.
func (b *StandingBody) SetCommandDigest(d nhi.Digest) {
	b.Command = erasableCommand + hex.EncodeToString(d[:])
}

// CommandDigest returns the digest of the addendum that has the command, if there is one.
func (b *StandingBody) CommandDigest() (d nhi.Digest, ok bool) {
	text, found := strings.CutPrefix(b.Command, erasableCommand)
	raw, err := hex.DecodeString(text)
	if !found || err != nil || len(raw) != len(d) {
		return d, false
	}
	return nhi.Digest(raw), true
}

func (b *StandingBody) checkAlways() error {
	const maxCommand = 1024
	switch {
	case !b.Always || b.Resource != "" || len(b.Equal)+len(b.AtMost) > 0 || b.Uses != 0 || b.Duration != 0:
		return invalid("always", "takes only an operation and a command")
	case !strings.HasPrefix(b.Operation, "tool.") && !strings.HasPrefix(b.Operation, "mcp."):
		return invalid("operation", "must start with tool. or mcp.")
	case len(b.Command) > maxCommand || b.Command == "" && b.Operation == "tool.Bash":
		return invalid("command", fmt.Sprintf("must have 1 to %d bytes", maxCommand))
	}
	_, err := (&Action{Operation: b.Operation, Resource: "*", Agent: b.Agent, Parameters: []byte("{}")}).Check()
	return err
}

func (b *StandingBody) conditions() (equal, limits map[string]any, err error) {
	if len(b.Equal) > 0 {
		equal, err = ParseParameters(b.Equal)
	}
	if len(b.AtMost) > 0 && err == nil {
		limits, err = ParseParameters(b.AtMost)
	}
	return equal, limits, err
}

// covers reports whether the grant is about an action's agent, operation and resource.
func (b *StandingBody) covers(a *Action) bool {
	prefix, wildcard := strings.CutSuffix(b.Resource, "*")
	resource := a.Resource == b.Resource || wildcard && strings.HasPrefix(a.Resource, prefix)
	return !b.Always && a.Agent == b.Agent && a.Operation == b.Operation && resource
}

// MatchesArguments is Matches for an erasable action and its arguments. It compares the members that
// the grant names in the form of [PlainParameters]. It uses floating point, so Apply must not call it.
func (b *StandingBody) MatchesArguments(a *Action, arguments []byte) bool {
	equal, limits, err := b.conditions()
	var members map[string]json.RawMessage
	if err != nil || !b.covers(a) || json.Unmarshal(arguments, &members) != nil {
		return false
	}
	maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool {
		return equal[ContextName(name)] == nil && limits[ContextName(name)] == nil
	})
	named, err := json.Marshal(members)
	if err != nil {
		return false
	}
	plain := *a
	plain.Arguments = nhi.Digest{}
	plain.Parameters, err = PlainParameters(named)
	return err == nil && b.Matches(&plain)
}

// Matches reports whether an action is within the grant's pattern. An erasable action matches only
// a grant without conditions; see MatchesArguments.
func (b *StandingBody) Matches(a *Action) bool {
	if !b.covers(a) {
		return false
	}
	params, actionErr := a.Check()
	equal, limits, err := b.conditions()
	if actionErr != nil || err != nil {
		return false
	}
	for key, want := range equal {
		if !reflect.DeepEqual(params[key], want) {
			return false
		}
	}
	for key, value := range limits {
		limit, _ := value.(int64)
		if n, ok := params[key].(int64); !ok || n < 0 || n > limit {
			return false
		}
	}
	return true
}

// RevokeStandingBody ends a standing grant. Its approvals of unclaimed requests no longer count.
type RevokeStandingBody struct {
	Grant uint64 `cbor:"1,keyasint"` // index of the approval.standing event
	By    Actor  `cbor:"20,keyasint,omitzero"`
}

// Kind implements Body.
func (*RevokeStandingBody) Kind() string { return RevokeStanding }

// Actor implements Act.
func (b *RevokeStandingBody) Actor() *Actor { return &b.By }

func (b *RevokeStandingBody) check() error { return checkIndex(b.Grant) }

// StopBody sets or clears the kill switch of an agent and everything that it delegated to.
type StopBody struct {
	Agent  nhi.ID     `cbor:"1,keyasint,omitzero"` // zero means the whole tenant
	Resume bool       `cbor:"2,keyasint,omitzero"`
	Reason nhi.Digest `cbor:"3,keyasint,omitzero"` // addendum
	By     Actor      `cbor:"20,keyasint,omitzero"`
}

// Kind implements Body.
func (*StopBody) Kind() string { return Stop }

// Actor implements Act.
func (b *StopBody) Actor() *Actor { return &b.By }

func (*StopBody) check() error { return nil }

// KillSwitchPolicy is the policy name in the refusal of an event that a kill switch stopped.
const KillSwitchPolicy = "kill-switch"

// TwoAdminsPolicy is the policy name in the refusal of a protected change that only one admin made.
const TwoAdminsPolicy = "rule-of-two-admins"

// KillSwitchHint returns the remedy for a refusal by these policies if its cause is a kill switch,
// and "" otherwise.
func KillSwitchHint(policies []string) string {
	if len(policies) != 1 || policies[0] != KillSwitchPolicy {
		return ""
	}
	return "see `creto kill-switch list`; whoever set the kill switch, or a tenant admin, can run `creto kill-switch clear AGENT` (or `--all`)"
}
