// Package knownmeter refuses a reservation on a meter that a tenant does not use. Nothing would
// limit or bill it, so a misspelled name would be an unlimited quota.
package knownmeter

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Check returns a status error unless a meter has a definition, a price or a limit. The view must
// be current, or a meter that was just defined is refused.
func Check(v ledger.View, now int64, token *registry.Token, name string) error {
	if v.Active() < level.KnownMeters || isDefined(v, name) || limitsToken(v, token, name) ||
		isSource(v, name) || hasPrice(v, now, name) || hasQuota(v, name) {
		return nil
	}
	message := fmt.Sprintf("meter %q has no definition, price or limit; correct its name, or define it with `creto meter define %[1]s`", name)
	return refusal.Status(codes.InvalidArgument, message, refusal.Info("unknown_meter", "nothing was reserved; retry with the same idempotency key")).Err()
}

func isDefined(v ledger.View, name string) bool {
	d, ok := catalog.Lookup(v, name, versions.Latest)
	_, isMoney := catalog.Currency(v, name, versions.Latest)
	return ok && !d.Retired || isMoney
}

// isSource reports whether a defined meter is computed from the amounts with a name.
func isSource(v ledger.View, name string) bool {
	all, _ := catalog.List(v, "", math.MaxInt)
	return slices.ContainsFunc(all, func(d catalog.Definition) bool { return !d.Retired && d.Kind == "" && d.Property == name })
}

// limitsToken reports whether the token's account or delegation has a limit on a meter.
func limitsToken(v ledger.View, token *registry.Token, name string) bool {
	if _, ok := v.Get(meter.TableQuota, slices.Concat(token.Account[:], []byte(name))); ok {
		return true // the usual case, which needs no scan
	}
	if token.Link.IsZero() {
		return false
	}
	links, _ := registry.Walk(ledger.RegistryView(v), token.Link, v.NextIndex()) // Apply refuses an invalid chain
	for _, l := range links {
		if slices.ContainsFunc(l.Link.Budgets, func(b registry.Budget) bool { return b.Meter == name }) {
			return true
		}
	}
	return false
}

// hasQuota reports whether any account has a quota on a meter. Others can be unlimited on purpose.
func hasQuota(v ledger.View, name string) (found bool) {
	v.Scan(meter.TableQuota, nil, nil, false, func(key, _ []byte) bool {
		found = string(key[len(nhi.ID{}):]) == name
		return !found
	})
	return found
}

// hasPrice reports whether a stored book of costs or sales prices a meter, now or from a later date.
func hasPrice(v ledger.View, now int64, name string) bool {
	return slices.ContainsFunc(billing.BooksInForce(v, now, billing.Forever), func(t billing.BookTerm) bool {
		text, _ := billing.BookText(v, t.Hash)
		if !bytes.Contains(text, []byte(`"`+name+`"`)) { // a large book is slow to parse
			return false
		}
		book, err := price.ParseBook(text)
		return err == nil && slices.ContainsFunc(book.Charges, func(c price.Charge) bool { return c.Meter == name })
	})
}
