package inference

import (
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz"
)

// PolicyContext returns the Cedar context of an `inference.reserve` body.
func PolicyContext(body []byte) (map[string]authz.Value, error) {
	b, err := kind.DecodeCallReserveBody(body)
	if err != nil {
		return nil, err
	}
	return map[string]authz.Value{
		"deployment": authz.String(b.Deployment),
		"model":      authz.String(b.Model),
		"provider":   authz.String(b.Provider),
		"region":     authz.String(b.Region),
		"local":      authz.Bool(b.Local),
		"bounded":    authz.Bool(!b.Estimated),
		"max_cost":   authz.Long(int64(b.MaxCost)),
		"data_class": authz.String(b.DataClass.String()),
	}, nil
}
