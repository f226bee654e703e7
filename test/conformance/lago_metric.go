package conformance

import (
	"fmt"

	"github.com/creto-systems/creto/meter/price"
)

// rounding is of an aggregated quantity.
func rounding(c *Case) (answer, error) {
	r, ok := map[string]price.Rounding{"round": price.HalfUp, "ceil": price.Up, "floor": price.Down}[c.params.text("rounding_function")]
	if !ok {
		return answer{}, fmt.Errorf("unknown rounding function")
	}
	places := 0
	if p := c.params.maybe("rounding_precision"); p != nil {
		if _, err := fmt.Sscan(p.String(), &places); err != nil {
			return answer{}, err
		}
	}
	return units(c.usage.number("value").Round(places, r))
}
