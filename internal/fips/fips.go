// Package fips tells the FIPS build from the ordinary one, and refuses the features whose
// cryptography the Go Cryptographic Module lacks. The build tag "fips" selects the FIPS build.
package fips

import (
	"errors"
	"fmt"
)

// ErrUnavailable is matched by the error for a feature that the FIPS build refuses.
var ErrUnavailable = errors.New("not available in the FIPS build")

// Refuse returns the error for a feature in the FIPS build, and nil in the ordinary build.
func Refuse(feature, fix string) error {
	if !Enabled {
		return nil
	}
	return fmt.Errorf("%s is %w; %s", feature, ErrUnavailable, fix)
}

// RefuseMessaging is Refuse for encrypted messages between agents.
func RefuseMessaging() error {
	return Refuse("encrypted messaging (X25519)", "run this agent with the ordinary build")
}

// minHMACKey is 112 bits, the shortest approved key (NIST SP 800-131A).
const minHMACKey = 14

// CheckHMACKey refuses, in the FIPS build, a secret that is too short to be an HMAC key.
func CheckHMACKey(name, secret string) error {
	if len(secret) >= minHMACKey {
		return nil
	}
	return Refuse(fmt.Sprintf("%s of fewer than %d bytes", name, minHMACKey), "use a longer one")
}

// Stop is the value of a panic with which replicated code gives up on a refused feature. An error
// would become a result that differs from an ordinary node's.
type Stop struct{ Err error }

// Recover turns a Stop into an error. It must be deferred.
func Recover(err *error) {
	if r := recover(); r != nil {
		stop, ok := r.(Stop)
		if !ok {
			panic(r)
		}
		*err = stop.Err
	}
}
