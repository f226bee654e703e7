package lost

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxSources = 1000 // of one ListPayers
	pollEvery  = 250 * time.Millisecond
)

// Plan is what remains to be done of a File.
type Plan struct {
	// Steps are the events that an admin must sign, in order.
	Steps []change.Event

	Voided []string // numbers that Steps void
	Reused []string // lost numbers that were given to another document

	// The events of the file, by what becomes of them.
	Recorded   int // Steps record them again
	Duplicates int // the log has them
	Unbilled   int // they were reversed or free, and stay so
	Refused    int // the log has a refusal under their ID
	Reassigned int // another customer would pay for them now
	Rebilled   int // they were reversed or free, and the close of their lease has counted them again

	// Unfinished means that Steps record usage which only the next Plan can reverse.
	Unfinished bool

	log     *Log
	pending map[requestID]bool // queued by Steps; true if the ledger must refuse it
}

// NumberSteps returns the part of a Plan that voids numbers.
func NumberSteps(ctx context.Context, log *Log, f *File) (*Plan, error) {
	numbers, err := log.readNumbers(ctx, f.Coverage.From)
	if err != nil {
		return nil, err
	}
	p := &Plan{log: log, pending: make(map[requestID]bool)}
	for _, lost := range f.Numbers {
		series, n, _ := billing.SplitNumber(lost.Number)
		// A restore of a later state can have brought the document itself back.
		if at, issued := numbers.issued[lost.Number]; issued && at != lost.Issued {
			p.Reused = append(p.Reused, lost.Number)
		} else if n > numbers.last[series] {
			p.Voided = append(p.Voided, lost.Number)
			p.add(KindNumber, log.Tenant, &lost)
		}
	}
	return p, nil
}

// NewPlan compares a file with the log.
func NewPlan(ctx context.Context, log *Log, f *File) (*Plan, error) {
	if f.Tenant != log.Tenant {
		return nil, fmt.Errorf("the file is of tenant %s, not of %s", f.Tenant, log.Tenant)
	}
	p, err := NumberSteps(ctx, log, f)
	if err != nil {
		return nil, err
	}
	events, origins := make([]event, len(f.Usage)), make([]origin, len(f.Usage))
	for i := range f.Usage {
		if events[i], err = f.Usage[i].decode(); err != nil {
			return nil, err
		}
		origins[i] = origin{events[i].Account, events[i].external}
		log.watch(events[i])
		if r := f.Usage[i].Reservation; r != nil {
			log.usage[requestID{events[i].Agent, r.ID}] = nil
		}
	}
	if err := log.readUsage(ctx, f.Coverage.From); err != nil {
		return nil, err
	}
	payers, err := log.payers(ctx, origins)
	if err != nil {
		return nil, err
	}
	var queue []Usage
	for i, u := range f.Usage {
		ev, payer := events[i], payers[origins[i]]
		seen := log.find(ev)
		if r := u.Reservation; r != nil {
			id := requestID{ev.Agent, r.ID}
			switch retry := log.usage[id]; {
			case retry != nil && retry.accepted && seen == nil: // its holder settles it again
				p.Duplicates++
				continue
			case retry == nil && !p.pending[id]:
				refusal, err := r.refusal(&u.Usage, ev.Event)
				if err != nil {
					return nil, err
				}
				queue, p.pending[id] = append(queue, refusal), true
			}
		}
		// Usage is billed by the time of its new leaf, which can be after the trial that it was part of.
		trialEnd := payer.GetFromNs()
		u.Unbilled = u.Unbilled || payer.GetTrialNs() <= u.Committed && u.Committed < trialEnd && log.timeOf(seen) >= trialEnd
		refuse := u.Unbilled && ev.lease == 0
		switch {
		case u.Unbilled && seen != nil && seen.total && log.counts(seen):
			p.Rebilled++
		case u.Unbilled && seen != nil:
			p.Unbilled++
			if log.counts(seen) { // its sender has replayed it, or it is of a lease
				if err := p.reverse(ctx, seen.index, ev.Account); err != nil {
					return nil, err
				}
			}
		case seen != nil && seen.accepted:
			p.Duplicates++
		case seen != nil:
			p.Refused++
		case !refuse && !u.Customer.IsZero() && string(payer.GetCustomer()) != string(u.Customer[:]):
			p.Reassigned++
		default:
			if queue, p.pending[idOf(ev.Event)] = append(queue, u.Usage), refuse; u.Unbilled {
				p.Unbilled, p.Unfinished = p.Unbilled+1, p.Unfinished || !refuse
			} else {
				p.Recorded++
			}
		}
	}
	p.queue(queue)
	return p, p.cover(ctx, f)
}

func (p *Plan) add(name string, account nhi.ID, body any) {
	p.Steps = append(p.Steps, change.Event{Kind: name, Account: account, Body: canon.MustMarshal(body)})
}

func (p *Plan) reverse(ctx context.Context, index uint64, fallback nhi.ID) error {
	account, err := p.log.chargedTo(ctx, index) // the settlement of a lease need not name one
	p.add(kind.Reverse, cmp.Or(account, fallback), kind.ReverseBody{Index: index, Reason: "reversed or free before a restore"})
	return err
}

// queue adds as few steps as hold the events.
func (p *Plan) queue(events []Usage) {
	sizeOf := func(u *Usage) int { return len(u.Event) + 32*(1+len(u.Cost)) }
	for len(events) > 0 {
		n, size := 0, 0
		for n < min(len(events), maxBatchEvents) && size+sizeOf(&events[n]) <= maxBatchBytes {
			n, size = n+1, size+sizeOf(&events[n])
		}
		p.add(KindUsage, p.log.Tenant, UsageBody{events[:n]})
		events = events[n:]
	}
}

// cover adds the file's Coverage as the last step, unless the log has it.
func (p *Plan) cover(ctx context.Context, f *File) error {
	c := f.Coverage
	c.Complete, c.Events = c.Complete && p.Refused+p.Reassigned == 0, uint64(p.Recorded+p.Duplicates)
	stated, err := p.log.hasCoverage(ctx, &c)
	if !stated {
		p.add(KindCoverage, p.log.Tenant, c)
	}
	return err
}

// Requests divides the steps into as few lists as fit into change requests.
func (p *Plan) Requests() (lists [][]change.Event) {
	const overhead = 1 << 10 // bytes of a step besides its body; it also keeps their number in bounds
	size := 0
	for _, step := range p.Steps {
		if size += len(step.Body) + overhead; lists == nil || size > request.MaxLargeBytes {
			lists, size = append(lists, nil), len(step.Body)+overhead
		}
		lists[len(lists)-1] = append(lists[len(lists)-1], step)
	}
	return lists
}

// Problems returns what the steps leave to a person.
func (p *Plan) Problems() (problems []string) {
	if len(p.Reused) > 0 {
		problems = append(problems, fmt.Sprintf("these lost numbers were given again before they were voided, so tell the recipients of both documents: %s",
			strings.Join(p.Reused, ", ")))
	}
	if p.Refused > 0 {
		problems = append(problems, fmt.Sprintf("skipped %d events whose replay the cluster has refused; unless their senders have used a new ID since, record them with `creto usage add`", p.Refused))
	}
	if p.Reassigned > 0 {
		problems = append(problems, fmt.Sprintf("skipped %d events that another customer would pay for now; undo that change, and run the command again", p.Reassigned))
	}
	if p.Rebilled > 0 {
		problems = append(problems, fmt.Sprintf("%d settlements were reversed or free, but their holders have since closed the leases with totals that include them; "+
			"refund them with `creto invoice credit`", p.Rebilled))
	}
	return problems
}

// Await returns when the cluster has recorded the usage that the steps have queued. It fails if the
// cluster records nothing for the log's timeout.
func (p *Plan) Await(ctx context.Context, progress func(done, total uint64)) error {
	total, wrong := len(p.pending), 0
	for advanced := time.Now(); len(p.pending) > 0; {
		if err := p.log.readUsage(ctx, 0); err != nil {
			return err
		}
		maps.DeleteFunc(p.pending, func(id requestID, refuse bool) bool {
			seen := p.log.usage[id]
			if seen == nil {
				return false
			}
			if advanced = time.Now(); (seen.accepted && !p.log.takenBack[seen.index]) == refuse {
				wrong++
			}
			return true
		})
		if progress(uint64(total-len(p.pending)), uint64(total)); len(p.pending) == 0 {
			break
		}
		if time.Since(advanced) > p.log.Timeout {
			return fmt.Errorf("%d of %d events are not recorded yet; the cluster keeps trying, so run the command again to check", len(p.pending), total)
		}
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %d events were refused, reversed or replayed in the meantime; run the command again", wrong, total)
	}
	return nil
}

// origin is what decides who pays for usage.
type origin struct {
	account  nhi.ID
	external nhi.Digest // wins if it is set
}

// payers returns who pays for each origin now.
func (l *Log) payers(ctx context.Context, origins []origin) (map[origin]*cretov1.UsagePayer, error) {
	payers := make(map[origin]*cretov1.UsagePayer)
	for _, o := range origins {
		payers[o] = nil
	}
	for some := range slices.Chunk(slices.Collect(maps.Keys(payers)), maxSources) {
		req := &cretov1.ListPayersRequest{Tenant: l.Tenant[:], EndIndex: l.size - 1}
		for _, o := range some {
			source := &cretov1.UsageSource{Account: o.account[:]}
			if o.external != (nhi.Digest{}) {
				source = &cretov1.UsageSource{ExternalId: o.external[:]}
			}
			req.Sources = append(req.Sources, source)
		}
		r, err := withTimeout(l, cretov1.NewBillingServiceClient(l.Conn).ListPayers)(ctx, req)
		if err != nil {
			return nil, err
		}
		if len(r.GetPayers()) != len(some) {
			return nil, fmt.Errorf("the server returned %d of %d payers", len(r.GetPayers()), len(some))
		}
		for i, o := range some {
			payers[o] = r.GetPayers()[i]
		}
	}
	return payers, nil
}
