package enforce

import (
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// Errors of an enforcer.
var (
	// ErrClosed means that the enforcer has ended: nothing can be spent through it any more.
	ErrClosed = errors.New("enforcer has ended")
	// ErrBusy means that more calls wait for a lease of one budget than may.
	ErrBusy = errors.New("too many calls are waiting for a lease")
	// ErrTooMany means that more budgets, or sets of dimensions of one, were named than are kept: what differs each time is no dimension.
	ErrTooMany = errors.New("too many different accounts, meters or dimensions")
	// ErrAway is wrapped by errors of a Ledger that mean that nobody could be reached who decides.
	ErrAway = errors.New("ledger is away")
	// ErrForeignJournal means that the journal was written by somebody else, or for another ledger.
	ErrForeignJournal = errors.New("journal belongs to another enforcer or ledger")
)

// DeniedError says why the ledger set nothing aside.
type DeniedError struct {
	Meter   string
	Outcome verify.OutcomeCode
	// Refusal names the level that has no room, what is left of it and when it resets, with verify.OutcomeQuotaExhausted; with any other
	// outcome it has a hint at most.
	Refusal kind.Refusal
}

// Error says what was refused, and by which level.
func (e *DeniedError) Error() string {
	if e.Outcome != verify.OutcomeQuotaExhausted {
		return fmt.Sprintf("%s refused: %s", e.Meter, e.Outcome)
	}
	r := &e.Refusal
	level := "account " + r.Account.String()
	if r.Account.IsZero() {
		level = "link " + r.Link.String()
	}
	span := "a " + r.Period.String()
	if r.Period == kind.Total {
		span = "in total"
	}
	s := fmt.Sprintf("%s refused: %s has %d left of %d %s", e.Meter, level, r.Remaining, r.Limit, span)
	if r.ResetsAt != 0 {
		s += ", until " + time.Unix(0, r.ResetsAt).UTC().Format(time.RFC3339)
	}
	return s
}

// Hint says what can be done.
func (e *DeniedError) Hint() string { return e.Refusal.Hint }
