package amounts

import (
	"cmp"
	"math/big"
	"math/rand/v2"
	"slices"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
)

// fund is a wallet or contract whose one term lasts for the whole sequence. Amounts are in cents.
type fund struct {
	of     kind.FundType
	amount int64
	fees   bool  // it also pays for fees
	tier   int64 // overage up to this costs 1.5 times the price, and the rest twice
}

// generateFunded returns a sequence about invoices for a customer with a wallet or contract.
func generateFunded(seed uint64) []step {
	random := rand.New(rand.NewPCG(seed, 99))
	weights, first := billingWeights, []string{"subscribe", "report sold units"}
	switch random.IntN(3) {
	case 0:
		weights, first = rebillingWeights, []string{"report sold units", "wait", "report sold units", "wait", "subscribe backdated", "subscribe"}
	case 1:
		weights, first = fundedWeights, []string{"report sold units", "report sold units"}
	}
	return slices.Insert(billingSteps(random, weights, 12+random.IntN(12), first...), 1, step{"open fund", random.IntN(100), random.IntN(100)})
}

// fundedWeights has the actions of a customer without a subscription.
var fundedWeights = map[string]int{"wait": 10, "report sold units": 10, "reverse": 7, "invoice": 4, "interim invoice": 2, "void and bill again": 1}

func (r *run) openFund(a, b int) bool {
	if r.o.fund != nil || len(r.bills) > 0 {
		return false
	}
	f := &fund{of: []kind.FundType{kind.Wallet, kind.Prepaid, kind.Prepaid, kind.Postpaid, kind.Postpaid}[a%5], fees: a%2 == 0}
	f.amount, f.tier = int64(100*(5+3*b/2)), int64(200*(1+a%30))
	body := kind.FundBody{ID: ledgertest.ID("fund"), Customer: r.p.customer, Name: "credit", Type: f.of, Amount: uint64(f.amount), Fees: f.fees}
	if f.of != kind.Wallet {
		body.Start, body.End = ledgertest.Start.UnixNano(), ledgertest.Start.AddDate(10, 0, 0).UnixNano()
		body.Overage = []kind.OverageTier{{UpTo: uint64(f.tier), Rate: 15000}, {Rate: 20000}}
	}
	r.o.fund = f
	r.p.do(kind.FundOpen, body)
	return true
}

func (r *run) hasFund() bool { return r.o.fund != nil || r.late }

// generateLateContract returns a sequence in which a contract starts after an interim invoice.
func generateLateContract(seed uint64) []step {
	random := rand.New(rand.NewPCG(seed, 100))
	weights := []map[string]int{billingWeights, rebillingWeights}[random.IntN(2)]
	steps := billingSteps(random, weights, 12+random.IntN(12), "subscribe", "report sold units")
	next := func(action string) step { return step{action, random.IntN(100), random.IntN(100)} }
	return slices.Insert(steps, 5+random.IntN(12),
		next("wait"), next("report sold units"), step{action: "wait", a: 1}, next("open contract later"), next("report sold units"))
}

// openLateContract bills until this morning, and starts a postpaid contract there. The contract is too
// large to be exceeded, so the invoices have the same sum as without it.
func (r *run) openLateContract(a, _ int) bool {
	if r.interim(0, 0); r.hasFund() || !r.interimEnd.Equal(r.o.now.Truncate(day)) {
		return false
	}
	r.late = true
	r.p.do(kind.FundOpen, kind.FundBody{
		ID: ledgertest.ID("fund"), Customer: r.p.customer, Name: "commitment", Type: kind.Postpaid, Amount: 1e9, Fees: a%4 == 0,
		Start: r.interimEnd.UnixNano(), End: ledgertest.Start.AddDate(10, 0, 0).UnixNano(),
	})
	return true
}

// closing returns the balance of the fund on the last invoice that has one, or nil.
func (r *run) closing() (balance *big.Rat) {
	for _, x := range r.bills {
		if x.issued != nil && len(x.issued.Balances) > 0 {
			balance = number(x.issued.Balances[0].Closing.String())
		}
	}
	return balance
}

// due returns the sum of a customer's invoices, and what is left of the fund, in cents.
func (f *fund) due(usage, fees int64) (money, left int64) {
	if f.fees {
		usage, fees = usage+fees, 0
	}
	within := min(usage, f.amount)
	over := usage - within
	if f.of != kind.Wallet {
		low := min(over, f.tier)
		over = (3*low+1)/2 + 2*(over-low)
	}
	if f.of == kind.Postpaid {
		over += within
	}
	return fees + over, f.amount - within
}

// compareInvoices compares the sum of all invoices, and the last one's balance.
func (r *run) compareInvoices() {
	billed := r.billed()
	usage, fees := 100*r.o.billed(), r.o.plan.fees(r.invoiced)
	if r.o.fund == nil {
		r.want("invoices", billed, big.NewRat(usage+fees, 100))
		return
	}
	closing := cmp.Or(r.closing(), big.NewRat(r.o.fund.amount, 100))
	money, left := r.o.fund.due(usage, fees)
	if r.o.fund.of == kind.Wallet { // credit that returns does not replace what was paid with money
		r.want("invoices less credit", billed.Sub(billed, closing), big.NewRat(money-left, 100))
		return
	}
	r.want("invoices", billed, big.NewRat(money, 100))
	r.want("balance of the contract", closing, big.NewRat(left, 100))
}
