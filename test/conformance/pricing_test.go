package conformance

import (
	"os"
	"slices"
	"testing"

	"github.com/creto-systems/creto/test/shared"
)

// published is how many cases about prices the shared file holds at least.
const published = 222

// TestPricingCases computes the prices in the file that CRETO_PRICING_CASES names, by default the shared one.
func TestPricingCases(t *testing.T) {
	path := os.Getenv("CRETO_PRICING_CASES")
	if path == "" {
		path = shared.Path(t, "conformance", "pricing.json")
	}
	cases, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	cases = slices.DeleteFunc(slices.Clone(cases), func(c *Case) bool { return !c.IsAboutPrices() })
	if len(cases) == 0 || os.Getenv("CRETO_PRICING_CASES") == "" && len(cases) < published {
		t.Errorf("%s: got %d cases, want %d", path, len(cases), published)
	}
	for _, c := range cases {
		t.Run(c.ID, func(t *testing.T) {
			if err := c.Check(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestMoreFigures computes figures that the shared file does not hold: neighbours of its cases, for any machine.
func TestMoreFigures(t *testing.T) {
	cases, err := Read("testdata/more.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		t.Run(c.ID, func(t *testing.T) {
			if err := c.Check(); err != nil {
				t.Error(err)
			}
		})
	}
}
