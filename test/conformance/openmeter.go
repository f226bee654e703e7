package conformance

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// openmeter translates OpenMeter's prices.
func openmeter(c *Case) (answer, error) {
	p := c.params
	switch c.Model {
	case "llm_token_cost":
		return tokens(c)
	case "unit_config":
		one := price.Int(1)
		ch := &price.Charge{Tiers: []price.Tier{{Price: &one}}}
		err := conversion(p, ch)
		return converted(c, ch, err)
	case "usage_discount":
		one := price.Int(1)
		return converted(c, &price.Charge{Free: &price.Free{Units: p.maybe("discount_units")}, Tiers: []price.Tier{{Price: &one}}}, nil)
	}
	ch := &price.Charge{ID: "price", Meter: "usage", Minimum: p.maybe("minimum"), Maximum: p.maybe("maximum"), Discount: p.maybe("discount_pct")}
	model := strings.TrimPrefix(c.Model, "late_event_delta_")
	model = strings.TrimSuffix(model, "_with_unit_config")
	switch model {
	case "unit":
		ch.Tiers = []price.Tier{{Price: p.maybe("amount")}}
	case "package":
		ch.Tiers = []price.Tier{{Price: p.maybe("amount"), Per: p.maybe("package_size"), Packages: price.Up}}
	case "dynamic":
		multiplier := p.maybe("multiplier")
		if multiplier == nil {
			one := price.Int(1)
			multiplier = &one
		}
		ch.Tiers = []price.Tier{{Price: multiplier}}
	case "flat":
		ch.Tiers = []price.Tier{{Flat: p.maybe("amount")}}
		ch.Advance = p.text("payment_term") == "in_advance"
	case "tiered_graduated", "graduated", "credits_applied":
		ch.Tiers = upTo(p)
	case "tiered_volume", "volume":
		ch.Tiers, ch.Mode = upTo(p), price.Volume
	default:
		return answer{}, fmt.Errorf("nothing is known of openmeter's model %q", c.Model)
	}
	if p.has("unit_config") {
		if err := conversion(p.object("unit_config"), ch); err != nil {
			return answer{}, err
		}
	}
	if free := p.maybe(p.first("usage_discount", "discount_units")); free != nil {
		ch.Free = &price.Free{Units: free}
	}
	credits := c.usage.numbers("credits")
	out, err := c.bill(newBook(price.LinesConvertAlone), ch)
	if err != nil || credits == nil {
		return out, err
	}
	return sumOf(newBook(), price.Shortfall(out.amount.Amount, credits...))
}

// upTo translates tiers with inclusive upper ends, which most peers have.
func upTo(p *fields) (out []price.Tier) {
	for _, t := range p.objects("tiers") {
		out = append(out, price.Tier{UpTo: t.maybe("up_to"), Price: t.maybe("unit"), Flat: t.maybe("flat")})
	}
	return out
}

// conversion translates a unit_config.
func conversion(p *fields, ch *price.Charge) error {
	v := &price.Conversion{}
	factor := p.maybe("factor")
	switch operation := p.text("operation"); operation {
	case "divide":
		v.Divide = factor
	case "multiply":
		v.Multiply = factor
	default:
		return fmt.Errorf("unknown operation %q", operation)
	}
	round, ok := map[string]price.Rounding{"": "", "none": "", "ceiling": price.Up, "floor": price.Down, "half_up": price.HalfUp}[p.text("rounding")]
	if !ok {
		return fmt.Errorf("unknown rounding")
	}
	v.Round = round
	ch.Convert = v
	return nil
}

// converted returns how many units are priced, which a charge of one a unit says.
func converted(c *Case, ch *price.Charge, err error) (answer, error) {
	if err != nil {
		return answer{}, err
	}
	ch.ID, ch.Meter = "units", "usage"
	out, err := c.bill(newBook(price.LinesConvertAlone), ch)
	if err != nil {
		return answer{}, err
	}
	return units(out.amount.Exact)
}
