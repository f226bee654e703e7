package approvalapi

import "github.com/creto-systems/creto/ledger"

// Log returns the snapshot behind the state, for reading the tenant's events. It is valid as long as
// the state is.
func (s *State) Log() *ledger.Snapshot { return s.snap }

// Err returns the first error of reading an addendum. Such an addendum reads as missing.
func (s *State) Err() error { return s.err }
