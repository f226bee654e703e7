package erasure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

const (
	countTimeout = 5 * time.Second
	maxListed    = 20 // names in one line
)

// Plan is what an erasure takes and leaves. It has none of that data.
type Plan struct {
	Erased []string
	Kept   []string
}

// tally counts the events about a subject.
type tally struct {
	erased     map[string]int // by rule.data
	dimensions map[string]bool
	invoices   []string
	requests   int
	plain      int // requests with parameters in their body
}

// Describe returns the plan for a subject, or ledger.ErrInexactErasure. A long history is counted in part.
func Describe(ctx context.Context, snap *ledger.Snapshot, tenant ledger.Tenant, id nhi.ID) (Plan, error) {
	v, err := snap.View(tenant)
	if err != nil {
		return Plan{}, err
	}
	limited, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	t := tally{erased: make(map[string]int), dimensions: make(map[string]bool)}
	err = snap.PreviewErasure(limited, tenant, id, t.add)
	partial := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
	if err != nil && !partial {
		return Plan{}, err
	}
	var p Plan
	for _, data := range slices.Sorted(maps.Keys(t.erased)) {
		p.Erased = append(p.Erased, fmt.Sprintf("%s: %s", data, counted(t.erased[data], "event")))
	}
	switch {
	case partial:
		p.Erased = append(p.Erased, "The subject's data in all further events. There are too many to count here, so both lists are incomplete.")
	case len(p.Erased) == 0:
		p.Erased = []string{"Nothing: no erasable data about this subject is stored"}
	}
	s := newSubject(v, id)
	if len(t.invoices) > 0 {
		p.Erased = append(p.Erased, "The invoices "+listed(t.invoices)+". Download those that you must keep first.")
	}
	if s.customer {
		p.Erased = append(p.Erased, "The name and address for later invoices. Issue the customer's last invoice first.")
	}
	p.Kept = t.kept(s)
	if who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex()); err == nil && who.Status == registry.Active {
		p.Kept = append(p.Kept, "Their access: this identity is still active, and its later data is not erased. Suspend or revoke it first.")
	}
	return p, nil
}

func (t *tally) add(e ledger.Selected) {
	if e.HasAddenda {
		t.erased[ruleOf[e.Kind].data]++
	}
	for _, name := range dimensionsOf(e.Signed) {
		if !strings.HasPrefix(name, "creto.") { // Creto's own have no caller's data
			t.dimensions[name] = true
		}
	}
	if e.Kind == meter.InvoiceIssue && e.HasAddenda {
		if issued, err := meter.DecodeNumbered(e.Detail); err == nil {
			t.invoices = append(t.invoices, issued.Number)
		}
	}
	if e.Kind != oversight.Request {
		return
	}
	t.requests++
	if b, err := oversight.DecodeRequestBody(e.Signed.Body); err == nil && !b.Action.Erasable() && len(b.Action.Parameters) > len("{}") {
		t.plain++
	}
}

// dimensionsOf returns the names of the dimensions in an event's body.
func dimensionsOf(ev *nhi.Event) (names []string) {
	var dims map[string]string
	switch ev.Kind {
	case meter.Usage:
		if b, err := meter.DecodeUsageBody(ev.Body); err == nil {
			for _, dim := range b.Dims {
				names = append(names, dim.Name)
			}
		}
	case meter.ExternalUsage:
		dims = decoded[meter.ExternalUsageBody](ev).Dims
	case meter.ImportUsage:
		dims = decoded[meter.ImportBody](ev).Dims
	case meter.CallSettle:
		dims = decoded[meter.CallSettleBody](ev).Dims
	}
	return slices.AppendSeq(names, maps.Keys(dims))
}

func decoded[T any](ev *nhi.Event) (body T) {
	_ = canon.Unmarshal(ev.Body, &body) // a body that cannot be read has no dimensions
	return body
}

func (t *tally) kept(s *subject) []string {
	kept := []string{"In the signed log: IDs, times, amounts, delegations, and any reason that was typed for a limit or a correction"}
	if names := slices.Sorted(maps.Keys(t.dimensions)); len(names) > 0 {
		kept = append(kept, "In the signed log, even if they are personal: the values of the usage dimensions "+listed(names))
	}
	if t.requests > 0 {
		kept = append(kept, "In the signed log: the operation and resource of "+counted(t.requests, "request"))
	}
	if t.plain > 0 {
		kept = append(kept, "In the signed log: the parameters of "+counted(t.plain, "request")+" from older clients")
	}
	switch {
	case s.customer:
		kept = append(kept, "In the signed log: digests of the customer's external IDs, its ID at Stripe, and the numbers and totals of its invoices")
	case s.class == people:
		kept = append(kept,
			"In the signed log: the person's groups and passkeys, and digests of their user name and sign-in account",
			"What the person set up, issued or decided for others, and the work of workloads that they owned",
			"The set-up file and the record of its last run, if they name the person")
	}
	return append(kept, "Mentions in other subjects' data, downloaded files and notifications that were sent")
}

// listed quotes the first few texts.
func listed(texts []string) string {
	list := strings.Trim(fmt.Sprintf("%+q", texts[:min(len(texts), maxListed)]), "[]")
	if len(texts) > maxListed {
		list += fmt.Sprintf(" and %d more", len(texts)-maxListed)
	}
	return list
}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
