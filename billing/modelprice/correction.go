package modelprice

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrMonthEnded means that a correction would start before the current month.
var ErrMonthEnded = errors.New("its month has ended")

// Replacements returns the versions that correct a book from a time on, in the order in which they
// take effect. It edits each version that is in force at that time or later, and skips those whose
// prices stay the same. A replacement takes effect at from, or at its version's time if that is later.
//
// versions are in the order in which they take effect. edit returns a copy of its argument.
func Replacements(versions []*price.Book, from, now time.Time, edit func(*price.Book) (*price.Book, error)) (replacements []*price.Book, _ error) {
	if from.Before(MonthStart(now)) {
		return nil, ErrMonthEnded
	}
	for i, version := range versions {
		start := version.Effective.UTC()
		if start.Before(from) {
			start = from.UTC()
		}
		if i+1 < len(versions) && !versions[i+1].Effective.After(start) {
			continue
		}
		next, err := edit(version)
		if err != nil {
			return nil, fmt.Errorf("version %x: %w", version.Hash(), err)
		}
		if len(Diff(version, next)) > 0 {
			next.Effective = start
			replacements = append(replacements, next)
		}
	}
	return replacements, nil
}

// MonthStart returns the earliest time from which a price can be corrected. Months are those of
// statements, in UTC.
func MonthStart(now time.Time) time.Time {
	year, month, _ := now.UTC().Date()
	return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC)
}

// Unused returns a book with the same prices and a hash that no approved version has, if there is
// one. The ledger approves a hash only once, and undoing a correction would repeat an earlier
// version. The order of the table's entries changes the hash, and no price.
func Unused(book *price.Book, listed []*cretov1.PriceBook) (_ *price.Book, err error) {
	for tries := 1; book.ModelTable != nil && tries < len(book.ModelTable.Models); tries++ {
		hash := book.Hash()
		if !slices.ContainsFunc(listed, func(v *cretov1.PriceBook) bool { return v.ActivatedIndex != nil && bytes.Equal(v.GetSha256(), hash[:]) }) {
			break
		}
		next, table := *book, *book.ModelTable
		table.Models = slices.Concat(table.Models[1:], table.Models[:1])
		next.ModelTable = &table
		if book, err = reload(&next); err != nil {
			return nil, err
		}
	}
	return book, nil
}

// Pending returns the newest proposal of the book with an ID: one version, or those of one correction
// in the order in which they take effect. It omits a version that is older than the approval of an
// unrelated one, because it could undo what was approved.
//
// The ledger does not group proposals. A version continues the one before it if the same person
// proposed both, and it replaces an approved version that takes effect later.
func Pending(listed []*cretov1.PriceBook, id string) []*cretov1.PriceBook {
	versions := slices.DeleteFunc(slices.Clone(listed), func(v *cretov1.PriceBook) bool { return v.GetId() != id })
	slices.SortFunc(versions, func(a, b *cretov1.PriceBook) int { return cmp.Compare(a.GetProposedIndex(), b.GetProposedIndex()) })
	first := max(len(versions)-1, 0)
	for ; first > 0; first-- {
		v, before := versions[first], versions[first-1]
		replaces := slices.ContainsFunc(versions[:first], func(o *cretov1.PriceBook) bool {
			return o.ActivatedIndex != nil && o.GetEffectiveNs() == v.GetEffectiveNs()
		})
		if !replaces || before.GetEffectiveNs() >= v.GetEffectiveNs() || !bytes.Equal(before.GetProposedBy(), v.GetProposedBy()) {
			break
		}
	}
	return slices.DeleteFunc(versions[first:], func(v *cretov1.PriceBook) bool {
		return v.ActivatedIndex != nil || !v.GetStored() ||
			slices.ContainsFunc(versions[:first], func(o *cretov1.PriceBook) bool { return o.GetActivatedIndex() > v.GetProposedIndex() })
	})
}
