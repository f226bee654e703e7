package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/ledger"
)

const forever = "forever"

// Periods are the days for which each retention class is kept. Zero means forever.
type Periods map[ledger.RetentionClass]uint64

var (
	// RetentionClasses lists every class.
	RetentionClasses = append(ledger.RetentionClasses(), ledger.RetainArguments)
	// DefaultPeriods are those of a new tenant.
	DefaultPeriods = Periods{ledger.RetainArguments: 90}
)

// Body returns the event body that sets the periods.
func (p Periods) Body() *ledger.RetentionBody {
	b := &ledger.RetentionBody{Classes: []ledger.ClassDays{}}
	for _, class := range RetentionClasses {
		if p[class] > 0 {
			b.Classes = append(b.Classes, ledger.ClassDays{Class: class, Days: p[class]})
		}
	}
	return b
}

func (p Periods) String() string {
	var parts []string
	for _, class := range RetentionClasses {
		parts = append(parts, fmt.Sprintf("%s %s", class, PeriodText(p[class])))
	}
	return strings.Join(parts, ", ")
}

// PeriodText returns a period as the file has it.
func PeriodText(days uint64) string {
	if days == 0 {
		return forever
	}
	return fmt.Sprintf("%dd", days)
}

func parsePeriod(text string) (days uint64, ok bool) {
	if text == forever {
		return 0, true
	}
	number, hasUnit := strings.CutSuffix(text, "d")
	days, err := strconv.ParseUint(number, 10, 32)
	return days, hasUnit && err == nil && days > 0 && days <= ledger.MaxRetentionDays
}

func (f *File) validateRetention() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(f.Retention)) {
		_, known := ledger.ParseRetentionClass(name)
		_, valid := parsePeriod(f.Retention[name])
		errs = append(errs,
			f.Require(known, "retention."+name, "the classes are usage, approvals, activity and arguments"),
			f.Require(valid, "retention."+name, "write forever, or 1 to %d days, such as 400d", ledger.MaxRetentionDays))
	}
	return errors.Join(errs...)
}

// Periods returns the file's periods, and the defaults of the classes that it omits.
func (f *File) Periods() Periods {
	p := maps.Clone(DefaultPeriods)
	for name, text := range f.Retention { // Load has checked them
		class, _ := ledger.ParseRetentionClass(name)
		p[class], _ = parsePeriod(text)
	}
	return p
}
