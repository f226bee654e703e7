package egress

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

var errNoInference = errors.New(runspec.NoGateway + "; an operator can set egress.inference_url")

// inferenceLease returns the built-in secret whose value is a token of the sandbox's own agent.
func (s *Session) inferenceLease() (*lease, error) {
	if s.gateway.inference == nil {
		return nil, errNoInference
	}
	if s.assignment.Network == kind.NetworkNone {
		return nil, fmt.Errorf("secret %q needs the network inference or policy", kind.InferenceSecret)
	}
	// The other half of the lifetime is for requests that wait or fall back in the gateway.
	secret := secrets.Issued(kind.InferenceSecret, InferenceHost, kind.TokenLifetime/2, s.hooks.IssueToken)
	return &lease{Secret: secret, variables: []string{"ANTHROPIC_API_KEY", "OPENAI_API_KEY"}, issued: true}, nil
}
