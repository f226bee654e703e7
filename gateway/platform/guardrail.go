package platform

import "github.com/creto-systems/creto/gateway/wire"

// TakesGuardrail reports whether Bedrock applies a guardrail to an API. CountTokens has no parameter
// for one, and neither embedding models nor the Mantle endpoint support one.
func TakesGuardrail(api wire.API) bool { return api == wire.Messages || api == wire.Converse }

// WithGuardrail returns the body of a call to Bedrock that applies a guardrail, and can change c.Header.
func WithGuardrail(c Call, id, version string) ([]byte, error) {
	if c.API == wire.Messages {
		c.Header.Set("X-Amzn-Bedrock-Guardrailidentifier", id)
		c.Header.Set("X-Amzn-Bedrock-Guardrailversion", version)
		return c.Body, nil
	}
	root, ok := parseObject(c.Body)
	if !ok || !TakesGuardrail(c.API) {
		return nil, invalid("Bedrock cannot apply a guardrail to this request.")
	}
	// A stream's default mode checks each part of the answer before it is sent.
	root.set("guardrailConfig", object{{"guardrailIdentifier", marshal(id)}, {"guardrailVersion", marshal(version)}}.encode())
	return root.encode(), nil
}
