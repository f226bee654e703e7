package backups

import (
	"errors"
	"fmt"
)

// ErrCold means that a storage class keeps an object from being read at once. The messages of errors
// that match it start with its own.
var ErrCold = errors.New("a restore cannot read objects in cold storage")

// checkCold fails if a base, a keyring or a log object is cold.
func (l *listing) checkCold() error {
	var cold []string
	for _, e := range l.all {
		if e.coldState {
			cold = append(cold, e.state())
		}
		if e.coldKeyring {
			cold = append(cold, e.keyring())
		}
	}
	for _, s := range l.logs {
		if s.cold {
			cold = append(cold, s.name())
		}
	}
	if len(cold) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d, such as %s", ErrCold, len(cold), cold[0])
}
