package price

import (
	"fmt"
	"slices"
	"strings"
)

// A NumberError says that a text is no decimal number within the bounds.
type NumberError struct{ Text string }

func (e *NumberError) Error() string {
	text := e.Text
	if len(text) > 40 {
		text = text[:40] + "…"
	}
	return fmt.Sprintf("read decimal %q: not a number of at most 40 digits between 1e-30 and 1e30", text)
}

// A BookError says what is wrong in a price book, and where: "charges[2].tiers[0].up_to".
type BookError struct{ Where, Problem string }

func (e *BookError) Error() string {
	if e.Where == "" {
		return "read price book: " + e.Problem
	}
	return "read price book: " + e.Where + ": " + e.Problem
}

// An UnpricedError says that a book has no price for something that was used. Such usage is never priced at zero: either the book
// declares a ceiling for the meter, or the usage waits in quarantine until a book prices it.
type UnpricedError struct {
	Meter string
	Of    map[string]string // the dimensions of the usage
	// Reason says why the model table has no price for a model that it lists.
	Reason string
}

const reasonAmbiguous = "several providers list this model at different prices; record the provider dimension"

// Ambiguous reports whether several providers list the model, and the usage names none of them.
func (e *UnpricedError) Ambiguous() bool { return e.Reason == reasonAmbiguous }

func (e *UnpricedError) Error() string {
	var of []string
	for name, value := range e.Of {
		of = append(of, name+"="+value)
	}
	slices.Sort(of)
	what := e.Meter
	if of != nil {
		what += " (" + strings.Join(of, ", ") + ")"
	}
	if e.Reason != "" {
		return "price " + what + ": " + e.Reason
	}
	return "price " + what + ": no matching charge in the price book"
}

// Hint says what to do.
func (e *UnpricedError) Hint() string {
	if e.Reason != "" {
		return "add a charge for it; a ceiling does not apply to a model that the book lists"
	}
	return "add a charge for it or a charge with ceiling: true for the meter; until then keep the usage in quarantine"
}

// A UsageError says that a charge cannot price the usage as it was given.
type UsageError struct{ Charge, Problem string }

func (e *UsageError) Error() string { return "price charge " + e.Charge + ": " + e.Problem }
