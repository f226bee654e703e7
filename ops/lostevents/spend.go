package lostevents

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Spend is what an account spent in one currency after the backup. It lacks the calls and leases
// that were open at the backup, because the restored budgets hold those.
type Spend struct {
	Account  string `json:"account"`
	Name     string `json:"name,omitempty"`
	New      bool   `json:"newer_than_backup,omitempty"` // Record charges its nearest known ancestor
	Currency string `json:"currency"`
	Amount   string `json:"amount"`
	Calls    uint64 `json:"calls"` // model calls that were settled
	// Unsettled counts the calls that were still open at the archive's end. Amount lacks them, and
	// UnsettledMax is the most that they reserved.
	Unsettled    uint64 `json:"unsettled_calls,omitempty"`
	UnsettledMax string `json:"unsettled_max,omitempty"`
	Record       string `json:"record,omitempty"` // the command that records Amount
	// InFile is the part of Amount that the tenant's file has. With that file, RecordRest replaces Record.
	InFile     string `json:"in_file,omitempty"`
	RecordRest string `json:"record_rest,omitempty"`
}

// Settlement is the lost settlement of a call that was open at the backup.
type Settlement struct {
	Call   uint64 `json:"call_id"`
	Cost   string `json:"cost,omitempty"` // with its currency
	Record string `json:"record"`         // the command that repeats it
}

type accountCurrency struct {
	account  nhi.ID
	currency string
}

type total struct{ amount, inFile, calls, unsettled, unsettledMax uint64 }

type openCall struct {
	accountCurrency
	maxCost uint64
	state   kind.CallState
}

// spending sums a tenant's spend. Its size depends on the accounts and the open calls, and not on
// the number of events.
type spending struct {
	view   ledger.View // of the backup
	names  *Names
	inFile func(index uint64) bool // see usages.inFile

	totals      map[accountCurrency]*total
	open        map[uint64]*openCall // reserved after the backup
	parents     map[nhi.ID]nhi.ID    // of the accounts that were created after it
	settlements []Settlement
	unpriced    uint64 // see Tenant.Unpriced
}

func newSpending(view ledger.View, names *Names) *spending {
	return &spending{
		view: view, names: names, totals: make(map[accountCurrency]*total),
		open: make(map[uint64]*openCall), parents: make(map[nhi.ID]nhi.ID), inFile: func(uint64) bool { return false },
	}
}

func (s *spending) total(key accountCurrency) *total {
	if s.totals[key] == nil {
		s.totals[key] = new(total)
	}
	return s.totals[key]
}

// plus cannot overflow, because no amount exceeds MaxAmount.
func plus(a, b uint64) uint64 { return min(a+b, kind.MaxAmount) }

// add counts an accepted event.
func (s *spending) add(e *segment.Event, body []byte) error {
	switch e.Leaf.Kind {
	case kind.Account, subaccount.KindCreate:
		var b kind.AccountBody
		if err := canon.Unmarshal(body, &b); err != nil {
			return err
		}
		s.parents[b.ID] = b.Parent
	case kind.CallReserve:
		b, err := kind.DecodeCallReserveBody(body)
		if err != nil {
			return err
		}
		key := accountCurrency{e.Leaf.Account, b.Currency}
		s.open[e.Leaf.Index] = &openCall{key, b.MaxCost, kind.CallState{Spare: b.Spare > 0}}
	case kind.CallProgress:
		b, err := kind.DecodeCallProgressBody(body)
		if err != nil {
			return err
		}
		for _, running := range b.Calls {
			if c := s.open[running.Call]; c != nil {
				c.state.RequestID = cmp.Or(running.RequestID, c.state.RequestID)
			}
		}
	case kind.CallSettle, kind.CallResolved:
		b, err := kind.DecodeCallSettleBody(body)
		if err != nil {
			return err
		}
		s.settle(e.Leaf, b)
	default:
		return s.addUsage(e)
	}
	return nil
}

func (s *spending) settle(leaf *verify.Leaf, b *kind.CallSettleBody) {
	c := s.open[b.Call]
	switch {
	case b.Unresolved:
		if c != nil {
			c.state.Unresolved = true
		}
	case b.Call < s.view.NextIndex():
		s.settlements = append(s.settlements, settlementOf(leaf, b))
	default:
		delete(s.open, b.Call)
		if c != nil && (kind.CallState{End: b}).IsCall() {
			s.total(c.accountCurrency).calls++
		}
		s.charge(leaf.Index, leaf.Account, leaf.Quantities)
	}
}

// priceDims are the dimensions of a settlement that select a price, besides its model.
var priceDims = []string{
	kind.DimServiceTier, kind.DimPromptAbove, kind.DimSpeed, kind.DimInferenceGeo, kind.DimSearchContext, genai.DimSearchTool,
}

func settlementOf(leaf *verify.Leaf, b *kind.CallSettleBody) Settlement {
	s := Settlement{Call: b.Call, Record: fmt.Sprintf("creto inference resolve %d", b.Call)}
	for _, q := range leaf.Quantities {
		if currency, ok := money.Currency(q.Meter); ok {
			s.Cost = money.Format(q.N, currency)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.Quantities)) {
		s.Record += " " + quote(fmt.Sprintf("%s=%d", name, b.Quantities[name]))
	}
	if len(b.Quantities) == 0 {
		s.Record += " --unbilled"
		return s
	}
	for _, name := range priceDims {
		if value := b.Dims[name]; value != "" {
			s.Record += " --dim " + quote(name+"="+value)
		}
	}
	return s
}

// addUsage counts money that was reported directly, or that budgets drew for other usage.
func (s *spending) addUsage(e *segment.Event) error {
	leaf := e.Leaf
	// A lease in the backup holds its whole grant until the tenant's file closes it.
	held := leaf.Lease != nil && meter.LeaseIDs(s.view).Leaf(leaf.Lease.ID) < s.view.NextIndex()
	if len(leaf.Quantities) == 0 || leaf.Reverses != nil {
		return nil
	}
	if _, isMoney := money.Currency(leaf.Quantities[0].Meter); leaf.Lease != nil && !isMoney {
		s.unpriced++
	}
	if held {
		return nil
	}
	account, err := meter.ChargedTo(s.view, leaf, e.Detail)
	if err != nil {
		return err
	}
	s.charge(leaf.Index, account, leaf.Quantities)
	for _, draw := range kind.ReadUsageDetail(leaf.Kind, e.Detail).Draws {
		s.charge(leaf.Index, account, []verify.Quantity{{Meter: draw.Meter, N: draw.Amount}})
	}
	return nil
}

func (s *spending) charge(index uint64, account nhi.ID, quantities []verify.Quantity) {
	for _, q := range quantities {
		if currency, ok := money.Currency(q.Meter); ok {
			t := s.total(accountCurrency{account, currency})
			if t.amount = plus(t.amount, q.N); s.inFile(index) {
				t.inFile = plus(t.inFile, q.N)
			}
		}
	}
}

// byAccount returns the totals, the largest first. It can be called once.
func (s *spending) byAccount() (list []Spend) {
	for _, c := range s.open {
		if c.state.IsCall() {
			t := s.total(c.accountCurrency)
			t.unsettled, t.unsettledMax = t.unsettled+1, plus(t.unsettledMax, c.maxCost)
		}
	}
	largestFirst := func(a, b accountCurrency) int {
		return cmp.Or(cmp.Compare(a.currency, b.currency),
			cmp.Compare(s.totals[b].amount, s.totals[a].amount), compareIDs(a.account, b.account))
	}
	for _, key := range slices.SortedFunc(maps.Keys(s.totals), largestFirst) {
		t, account := s.totals[key], cmp.Or(key.account, s.view.Tenant().ID)
		name, known := s.names.Account(account)
		row := Spend{
			Account: account.String(), Name: name, New: !known, Currency: key.currency,
			Amount: money.Number(t.amount, key.currency), Calls: t.calls, Unsettled: t.unsettled,
		}
		if t.unsettled > 0 {
			row.UnsettledMax = money.Number(t.unsettledMax, key.currency)
		}
		if row.Record = s.command(account, t.amount, key.currency); t.inFile > 0 {
			row.InFile, row.RecordRest = money.Number(t.inFile, key.currency), s.command(account, t.amount-t.inFile, key.currency)
		}
		list = append(list, row)
	}
	return list
}

// command returns the command that charges an amount to an account's budgets, or "" for zero.
func (s *spending) command(account nhi.ID, amount uint64, currency string) string {
	if amount == 0 {
		return ""
	}
	return fmt.Sprintf("creto usage add %s=%s%s --account %s", kind.MoneyMeter(currency), money.Number(amount, currency), currency, s.knownAncestor(account))
}

// knownAncestor returns the nearest account that the backup has, starting with the account itself.
// That is the root for an account from a sign-in, whose event does not name the parent.
func (s *spending) knownAncestor(account nhi.ID) nhi.ID {
	for ; !account.IsZero(); account = s.parents[account] {
		if _, ok := meter.LookupAccount(s.view, account); ok {
			return account
		}
	}
	return s.view.Tenant().ID
}
