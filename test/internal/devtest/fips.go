package devtest

import (
	"os"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// FIPSBinary returns the FIPS build of creto. With GODEBUG=fips140=only, it fails or panics on
// cryptography that is not approved.
func FIPSBinary(t testing.TB) string {
	t.Helper()
	bin := os.Getenv("CRETO_FIPS_BIN")
	if _, err := os.Stat(bin); err != nil {
		lane.Missing(t, "CRETO_FIPS_BIN does not name the output of make fips")
	}
	return bin
}
