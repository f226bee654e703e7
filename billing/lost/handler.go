package lost

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
)

// Kinds returns the event kinds of this package.
func Kinds() []ledger.Kind {
	ask := func(name string, check func(*nhi.Event) error) ledger.Kind {
		return ledger.Kind{Name: name, Since: level.LostUsage, Handler: handler{}, InApply: true, Check: check, Hold: refuseAtEdge}
	}
	return []ledger.Kind{
		ask(KindUsage, eventbody.Check(DecodeUsageBody)), ask(KindNumber, eventbody.Check(DecodeNumber)), ask(KindCoverage, eventbody.Check(DecodeCoverage)),
	}
}

var errAutomatic = errors.New("a restore records lost usage and invoices itself")

// refuseAtEdge also applies at feature level 8, where no node would sign the usage that an admin queues.
func refuseAtEdge(context.Context, ledger.View, *nhi.Event, *nhi.PublicKey) error {
	return errAutomatic
}

type handler struct{}

func (handler) Name() string { return "lost" }

func (handler) Tables() []ledger.Table {
	return []ledger.Table{ledger.TableLostUsage, billing.TableSeries, billing.TableInvoice, billing.TableCredit}
}

func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if !ev.Lost && !ledger.ByTenantAdmin(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a tenant admin or the tenant's authority can record what a restore has lost")
	}
	if v.Active() >= level.RestoreReviews && !ev.Lost {
		return meter.Refuse(verify.OutcomeClosed, errAutomatic.Error())
	}
	restore, ok := ledger.LastRestore(v)
	if !ok {
		return meter.Refuse(verify.OutcomeConflict, "the tenant has never been restored")
	}
	switch ev.Kind {
	case KindNumber:
		b, err := DecodeNumber(ev.Body)
		if err != nil {
			return meter.RefuseBody(err)
		}
		return billing.VoidLost(v, b, at)
	case KindCoverage:
		if _, err := DecodeCoverage(ev.Body); err != nil {
			return meter.RefuseBody(err)
		}
		return ledger.Decision{}
	}
	b, err := DecodeUsageBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	var d ledger.Decision
	for i := range b.Events {
		w, why := queue(v, &b.Events[i], nhi.LostUsageToken(v.NextIndex(), uint16(i)), restore)
		if why != "" {
			return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf("lost event %d of this step %s", i+1, why))
		}
		d.Writes = append(d.Writes, w)
	}
	return d
}

// queue returns the row of a valid event, or why the ledger would not accept the event. A refusal
// would use up its ID.
func queue(v ledger.View, u *Usage, token nhi.Digest, restore ledger.Restore) (_ ledger.Write, why string) {
	ev, _ := u.decode()
	identities, tenant := ledger.RegistryView(v), v.Tenant().ID
	_, hasSender := ledger.LostUsageSender(v, ev.Agent)
	_, hasAccount := meter.LookupAccount(v, ev.Account)
	switch {
	case ev.LedgerID != v.LedgerID() || ev.Tenant != tenant:
		return ledger.Write{}, "is of another ledger or tenant"
	case u.Committed >= restore.Resumed:
		return ledger.Write{}, "is from after the last restore"
	case u.Committed <= ledger.UsagePrunedBefore(v):
		return ledger.Write{}, "is older than the retention of usage, so it could count twice"
	case !hasSender:
		return ledger.Write{}, "has an unknown sender; use the file of the last restore"
	case !hasAccount || ev.Kind == kind.ExternalUsage && ev.Account != tenant:
		return ledger.Write{}, "has an unknown account; use the file of the last restore"
	}
	if _, err := registry.ResolveLink(identities, ev.Link, v.NextIndex()); err != nil {
		ev.Link = nhi.LinkID{} // the delegation is lost too
	}
	ev.Gateway.Token = token
	row := ledger.LostUsage{Quotes: ev.quotes}
	row.Payload, _ = ev.Encode() // it was decoded, and has kept its size
	if u.Unbilled && ev.lease == 0 {
		row.Refusal = meter.Refuse(verify.OutcomeClosed, kind.CountedBeforeRestore).Detail
	}
	return row.Write(token), ""
}
