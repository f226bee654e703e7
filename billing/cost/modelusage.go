package cost

import (
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

const tokenMeterPrefix = "llm_tokens_"

// ModelUsage counts model calls and their tokens, with or without a price.
type ModelUsage struct {
	Calls  uint64
	Tokens price.Decimal
}

func (u ModelUsage) plus(v ModelUsage) ModelUsage {
	return ModelUsage{u.Calls + v.Calls, u.Tokens.Add(v.Tokens)}
}

// callCounter derives calls from costs. One call reports several token meters, so the calls of a
// source are the events of its most frequent one.
type callCounter map[callSource]uint64

type callSource struct {
	from  invoice.Origin
	agent nhi.ID
	link  nhi.LinkID
	group string
	meter string // empty for the highest count of all meters
}

// add returns the usage that a cost adds to the earlier ones.
func (n callCounter) add(c *invoice.Cost) ModelUsage {
	if !strings.HasPrefix(c.Meter, tokenMeterPrefix) {
		return ModelUsage{}
	}
	all := callSource{from: c.From, agent: c.Agent, link: c.Link, group: c.Group}
	one := all
	one.meter = c.Meter
	n[one] += c.Events
	before := n[all]
	n[all] = max(before, n[one])
	return ModelUsage{n[all] - before, c.Units}
}
