package yamlfile

import (
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	pointGroups = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}(\.\d{3})+$`)
	// unambiguous matches decimal digits, 128.0 and 1.5e6.
	unambiguous = regexp.MustCompile(`^[-+]?\d+(\.0|(\.\d+)?[eE]\+?\d{1,2})?$`)
	withBase    = regexp.MustCompile(`^[-+]?0[xXoObB]`)
)

// readAsWritten reports whether a decoded whole number is what a reader of the file would expect.
// The YAML decoder drops fractions, rounds large exponents and reads a leading zero as octal.
func readAsWritten(n *yaml.Node, decoded reflect.Value) bool {
	text := strings.ReplaceAll(n.Value, "_", "")
	if withBase.MatchString(text) {
		return true
	}
	if !unambiguous.MatchString(text) {
		return false
	}
	written, ok := new(big.Rat).SetString(text)
	if decoded.CanUint() {
		return ok && written.RatString() == fmt.Sprint(decoded.Uint())
	}
	return ok && written.RatString() == fmt.Sprint(decoded.Int())
}
