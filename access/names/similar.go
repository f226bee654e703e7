package names

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/mtibben/confusables"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
)

// Skeletons returns one or two sorted keys. Names are similar if they share a key: they differ only
// in case, normalization, spacing, invisible characters or confusable characters (UTS #39).
//
// One key is not enough: "I" is confusable with "l" and folds to "i", but "i" and "l" are distinct.
func Skeletons(name string) []string {
	visible := strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point) {
			return -1
		}
		return r
	}, name)
	plain := strings.Join(strings.Fields(norm.NFKC.String(visible)), " ")
	fold := cases.Fold().String
	// Some prototypes are capitals, such as "O" for "0", so folding must follow the mapping.
	key := func(s string) string { return confusables.Skeleton(fold(confusables.Skeleton(s))) }
	keys := []string{key(fold(plain)), key(plain)}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Similar reports whether a person could mistake one name for the other.
func Similar(a, b string) bool {
	keys := Skeletons(b)
	return slices.ContainsFunc(Skeletons(a), func(key string) bool { return slices.Contains(keys, key) })
}

// ErrPartial reports that the caller may not see all the names that a check needs.
var ErrPartial = errors.New("these credentials may not read all names")

// TakenError reports that an identity that is not revoked has the same or a similar name.
type TakenError struct {
	Name string
	By   Entry
}

func (e *TakenError) Error() string {
	if e.Name == e.By.Name {
		return fmt.Sprintf("the name %q belongs to %s %s", e.Name, e.By.Type, e.By.ID)
	}
	// %+q escapes the characters in which the names differ.
	return fmt.Sprintf("the name %+q can be mistaken for %+q, the name of %s %s", e.Name, e.By.Name, e.By.Type, e.By.ID)
}

// CheckAvailable returns a *TakenError if an active or suspended identity has the same or a similar
// name. If self is registered, only identities that were registered before it count, so of several
// concurrent registrations exactly one passes. Self can be zero.
//
// If the caller may not read people's names and no other name matches, the error is ErrPartial. If
// it may read no names, the error has the code PermissionDenied.
func CheckAvailable(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, name string, self nhi.ID) error {
	if name == "" {
		return nil
	}
	d, err := lookup(ctx, conn, tenant, Identity, name, true)
	if err != nil {
		return fmt.Errorf("check whether the name %q is taken: %w", name, err)
	}
	own, registered := d.Get(self)
	var taken *TakenError
	for _, e := range d.Entries() {
		if e.Revoked() || e.Name == "" || registered && e.Index >= own.Index || !Similar(e.Name, name) {
			continue
		}
		if taken == nil || e.Name == name {
			taken = &TakenError{name, e}
		}
	}
	switch {
	case taken != nil:
		return taken
	case d.Partial:
		return fmt.Errorf("check whether the name %q is taken: %w", name, ErrPartial)
	}
	return nil
}
