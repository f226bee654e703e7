package domains

import (
	"reflect"
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight"
)

// A wrapper that embeds ledger.Handler hides the Restorer of the handler inside it, and the ledger
// then skips that handler without an error. So test the handlers as a node registers them.
func TestRestoreReachesRegisteredHandlers(t *testing.T) {
	stop := func(c *ledger.Continuation) { c.StopAgents = true }
	for name, proceed := range map[string]func(*ledgertest.Fixture){
		"restore":  func(f *ledgertest.Fixture) { f.Restore(f.Backup(), stop) },
		"recovery": func(f *ledgertest.Fixture) { f.Recover(stop) },
	} {
		t.Run(name, func(t *testing.T) {
			f := ledgertest.NewWith(t, ledgertest.Options{Level: level.Resilience, Kinds: New().Kinds(), Config: func(c *ledger.Config) { c.Tree = Tree }})
			proceed(f)
			f.WithView(f.Tenant, func(v ledger.View) {
				if got := oversight.Stops(v, 2); len(got) != 1 || !got[0].Agent.IsZero() {
					t.Errorf("got kill switches %+v, want the tenant's", got)
				}
			})
		})
	}
}

// The check also covers handlers that become a Restorer later, at any depth of wrapping.
func TestWrappersKeepRestorer(t *testing.T) {
	var restorers []string
	for _, k := range New().Kinds() {
		for outer := k.Handler; outer != nil; outer = embeddedHandler(outer) {
			_, passes := outer.(ledger.Restorer)
			inner := embeddedHandler(outer)
			if _, needs := inner.(ledger.Restorer); needs && !passes {
				t.Errorf("kind %s: %T hides the Restored method of %T", k.Name, outer, inner)
			}
			if passes && inner == nil {
				restorers = append(restorers, outer.Name())
			}
		}
	}
	if want := New().Oversight.Name(); !slices.Contains(restorers, want) {
		t.Errorf("got restorers %v, want %s among them", restorers, want)
	}
}

// embeddedHandler returns the handler that h embeds, or nil.
func embeddedHandler(h ledger.Handler) ledger.Handler {
	if v := reflect.Indirect(reflect.ValueOf(h)); v.Kind() == reflect.Struct {
		if field := v.FieldByName("Handler"); field.IsValid() {
			inner, _ := field.Interface().(ledger.Handler)
			return inner
		}
	}
	return nil
}
