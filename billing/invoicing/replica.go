package invoicing

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// replica is the billing state of one customer in memory. It is built by running accepted events
// through the ledger's own handlers, so verification has no second copy of their rules. It
// implements ledger.View.
type replica struct {
	tenant       ledger.Tenant
	customer     nhi.ID
	account      nhi.ID
	customerZone string
	now          int64
	next         uint64
	finalized    *uint64 // see invoice.Terms
	rows         []row   // ascending by key

	customers *customer.Customers
	billing   billing.Billing
	conn      Direct // the customer and billing services on this state

	subscriptions map[string]bool
	funds         map[nhi.ID]bool
	numbers       map[nhi.Digest]string // by numberDigest of the real number: the number in the replica
}

type row struct {
	key   string // table, then key
	value []byte
}

func newReplica(tenant, who nhi.ID, now int64, zone string, rules map[string][]byte) *replica {
	m := meter.New()
	r := &replica{
		tenant: ledger.Tenant{ID: tenant, Zone: cmp.Or(zone, "UTC")}, customer: who, now: now,
		customers: customer.New(m), billing: billing.New(m), conn: Direct{},
		subscriptions: make(map[string]bool), funds: make(map[nhi.ID]bool), numbers: make(map[nhi.Digest]string),
	}
	r.customers.RegisterService(r.conn, r)
	r.billing.RegisterService(r.conn, m, r)
	for name, data := range rules {
		if _, err := time.LoadLocationFromTZData(name, data); err == nil {
			hash := sha256.Sum256(data)
			r.write(ledger.Write{Table: meter.TableZone, Key: []byte(name), Value: hash[:]}, ledger.Write{Table: meter.TableRules, Key: hash[:], Value: data})
		}
	}
	return r
}

// apply replays a record. It ignores the records of other customers.
func (r *replica) apply(rec record) error {
	r.next = rec.index
	var handler ledger.Handler = r.billing
	body := rec.body
	switch rec.kind {
	case kind.PlanSet: // written directly, because evidence has only the versions that the customer had
		if b, err := kind.DecodePlanBody(body); err == nil {
			r.write(versions.Table[kind.PlanBody](customer.TablePlan).Put([]byte(b.Name), rec.index, b))
		}
		return nil
	case kind.CustomerSet:
		b, err := kind.DecodeCustomerBody(body)
		if err != nil || b.ID != r.customer {
			return err
		}
		r.addAccount(b.Account, r.tenant.ID)
		handler, r.account, r.customerZone = r.customers, b.Account, b.Zone
	case kind.SubscriptionSet:
		b, err := kind.DecodeSubscriptionBody(body)
		if err != nil || b.Customer != r.customer && !r.subscriptions[b.ID.String()] {
			return err
		}
		r.addAccount(cmp.Or(b.Account, r.account), r.account)
		handler, r.subscriptions[b.ID.String()] = r.customers, true
	case kind.SubscriptionPause, kind.SubscriptionResume, kind.SubscriptionCancel:
		if b, err := kind.DecodeStandingBody(body); err != nil || !r.subscriptions[b.Subscription.String()] {
			return err
		}
		handler = r.customers
	case kind.FundOpen:
		b, err := kind.DecodeFundBody(body)
		if err != nil || b.Customer != r.customer {
			return err
		}
		r.funds[b.ID] = true
	case kind.FundTopUp:
		if b, err := kind.DecodeTopUpBody(body); err != nil || !r.funds[b.Fund] {
			return err
		}
	case kind.FundClose:
		if b, err := kind.DecodeFundCloseBody(body); err != nil || !r.funds[b.Fund] {
			return err
		}
	case kind.InvoiceIssue:
		b, err := kind.DecodeInvoiceBody(body)
		if err != nil || b.Customer != r.customer || len(b.Funds) == 0 {
			return err
		}
		for _, use := range billing.BookUses(b) {
			r.write(versions.Table[billing.Book](billing.TableBook).Put(use.Book[:], 0, &billing.Book{Currency: b.Currency, Activated: 1}))
		}
	case kind.InvoiceVoid:
		b, err := kind.DecodeMoveBody(body)
		if err != nil {
			return err
		}
		if b.Number = r.numbers[numberDigest(b.Number)]; b.Number == "" {
			return nil
		}
		if body, err = b.Encode(); err != nil {
			return err
		}
	default:
		return nil
	}
	// The log says that the signer was authorized, so the replica lets the authority sign.
	event := &ledger.Event{Event: &nhi.Event{Kind: rec.kind, Body: body}, Signer: &registry.Identity{Type: registry.Authority}}
	d := handler.Decide(r, event, ledger.Stamp{Time: rec.time})
	if !d.Outcome.Accepted() {
		return refusal(rec, d)
	}
	// Only invoices that changed a fund are replayed, so billed periods would be incomplete.
	r.write(slices.DeleteFunc(d.Writes, func(w ledger.Write) bool { return w.Table == billing.TableBilled })...)
	if rec.kind == kind.InvoiceIssue {
		n, err := kind.DecodeNumbered(d.Detail)
		if err != nil {
			return err
		}
		r.numbers[rec.detail] = n.Number
	}
	return nil
}

// addAccount creates an account that a record refers to, unless it exists.
func (r *replica) addAccount(id, parent nhi.ID) {
	writes, _ := meter.CreateAccount(r, &kind.AccountBody{ID: id, Parent: parent, Type: "org"})
	r.write(writes...)
}

func rowKey(t ledger.Table, key []byte) string { return string([]byte{byte(t)}) + string(key) }

func (r *replica) find(key string) (int, bool) {
	return slices.BinarySearchFunc(r.rows, key, func(x row, key string) int { return strings.Compare(x.key, key) })
}

func (r *replica) write(writes ...ledger.Write) {
	for _, w := range writes {
		key := rowKey(w.Table, w.Key)
		i, found := r.find(key)
		if found {
			r.rows = slices.Delete(r.rows, i, i+1)
		}
		if !w.Delete {
			r.rows = slices.Insert(r.rows, i, row{key, w.Value})
		}
	}
}

func (r *replica) Get(t ledger.Table, key []byte) ([]byte, bool) {
	if i, found := r.find(rowKey(t, key)); found {
		return r.rows[i].value, true
	}
	return nil, false
}

func (r *replica) Scan(t ledger.Table, prefix, from []byte, reverse bool, fn func(key, value []byte) bool) {
	start, bound := rowKey(t, prefix), rowKey(t, from)
	first, _ := r.find(start)
	end := first
	for end < len(r.rows) && strings.HasPrefix(r.rows[end].key, start) {
		end++
	}
	each := slices.All(r.rows[first:end])
	if reverse {
		each = slices.Backward(r.rows[first:end])
	}
	for _, x := range each {
		if from != nil && (reverse && x.key > bound || !reverse && x.key < bound) {
			continue
		}
		if !fn([]byte(x.key[1:]), x.value) {
			return
		}
	}
}

func (r *replica) Leaf(uint64) (ledger.Recorded, bool) { return ledger.Recorded{}, false }
func (r *replica) System() ledger.View                 { return r }
func (r *replica) Tenant() ledger.Tenant               { return r.tenant }
func (r *replica) LedgerID() nhi.Digest                { return nhi.Digest{} }
func (r *replica) NextIndex() uint64                   { return r.next }
func (r *replica) Epochs() verify.Epochs               { return verify.Epochs{} }

// Active returns the level at which the record was committed. Earlier levels have the rules of level 8.
func (r *replica) Active() uint32 {
	if r.finalized == nil || r.next < *r.finalized {
		return level.V8
	}
	return level.Supported
}

// View implements meter.Reads.
func (r *replica) View(_ context.Context, _ nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error {
	return fn(r, &cretov1.ReadInfo{TimeNs: r.now})
}
