package cmdenv

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/nhi"
)

// SuiteNames returns the names of all signature suites, weakest first.
func SuiteNames() []string { return Map(nhi.Suites(), nhi.Suite.String) }

// ParseSuite parses the name of a signature suite.
func ParseSuite(name string) (nhi.Suite, error) {
	s, err := nhi.ParseSuite(name)
	if err != nil {
		return 0, fmt.Errorf("unknown signature suite %q: use %s", name, strings.Join(SuiteNames(), " or "))
	}
	return s, s.CheckAvailable()
}

// SuiteFlag adds --suite. The suite stays zero unless the flag is given.
func SuiteFlag(c *cobra.Command, suite *nhi.Suite) {
	usage := "signature `SUITE` of the new key: " + strings.Join(SuiteNames(), " or ") + " (default: the weakest allowed)"
	c.Flags().Func("suite", usage, func(name string) (err error) {
		*suite, err = ParseSuite(name)
		return err
	})
	OneOf(c, "suite", SuiteNames()...)
}
