package enforce

import (
	"errors"
	"fmt"
	"strconv"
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
	return e.text(func(n uint64) string { return strconv.FormatUint(n, 10) })
}

// Explain is the error's text with amounts in the unit of a meter with a scale.
func (e *Enforcer) Explain(denied *DeniedError) string {
	if e.cfg.Meters == nil {
		return denied.Error()
	}
	return denied.text(func(n uint64) string { return e.cfg.Meters.FormatAmount(denied.Meter, n) })
}

func (e *DeniedError) text(amount func(uint64) string) string {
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
	s := fmt.Sprintf("%s refused: %s has %s left of %s %s", e.Meter, level, amount(r.Remaining), amount(r.Limit), span)
	if r.ResetsAt != 0 {
		s += ", until " + time.Unix(0, r.ResetsAt).UTC().Format(time.RFC3339)
	}
	return s
}

// Hint says what can be done.
func (e *DeniedError) Hint() string { return e.Refusal.Hint }
