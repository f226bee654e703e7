package calls

import (
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz"
)

// PolicyContext returns the Cedar context of an `inference.reserve` body.
func PolicyContext(body []byte) (map[string]authz.Value, error) {
	return PolicyContextAt(body, level.HostedTools)
}

// PolicyContextAt is PolicyContext at a feature level. It omits what gateways cannot report at that
// level, so that a policy does not take it for empty.
func PolicyContextAt(body []byte, active uint32) (map[string]authz.Value, error) {
	b, err := kind.DecodeCallReserveBody(body)
	if err != nil {
		return nil, err
	}
	context := map[string]authz.Value{
		"deployment": authz.String(b.Deployment),
		"model":      authz.String(b.Model),
		"provider":   authz.String(b.Provider),
		"region":     authz.String(b.Region),
		"local":      authz.Bool(b.Local),
		"bounded":    authz.Bool(!b.Estimated),
		"max_cost":   authz.Long(int64(b.MaxCost)),
		"data_class": authz.String(b.DataClass.String()),
	}
	if active >= level.HostedTools {
		tools := make([]authz.Value, len(b.HostedTools))
		for i, name := range b.HostedTools {
			tools[i] = authz.String(name)
		}
		context["hosted_tools"] = authz.Set(tools...)
	}
	return context, nil
}
