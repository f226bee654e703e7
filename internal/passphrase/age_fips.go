//go:build fips

package passphrase

import "github.com/creto-systems/creto/internal/fips"

var errAge = fips.Refuse("age encryption", "convert the file with `creto key convert` of the ordinary build")

func encryptAge([]byte, string, int) ([]byte, error) { return nil, errAge }

func parseAge([]byte) (func(string) ([]byte, error), error) { return nil, errAge }
