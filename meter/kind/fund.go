package kind

import (
	"bytes"
	"time"

	"github.com/creto-systems/creto/nhi"
)

// The kinds of events about funds: the wallets and contracts that a customer's invoices draw on. Signed like `invoice.issue`, each by its own name.
const (
	FundOpen  = "fund.open"
	FundTopUp = "fund.topup"
	FundClose = "fund.close"
)

// Bounds of funds. Amounts are in the smallest unit of the customer's currency.
const (
	MaxFunds      = 16 // of one customer that are open
	MaxFundMeters = 32
	MaxOverage    = 8                   // tiers
	MaxFund       = 100_000_000_000_000 // of one grant or price
	MaxBalance    = 1 << 60             // so that sums of a few cannot overflow

	ListRate = 10_000 // the rate of overage that costs what the book says
	MaxRate  = 100 * ListRate
)

// FundType says when a fund is paid for. The numbers stand in signed bodies.
type FundType uint8

// The types of funds.
const (
	Wallet   FundType = 1 // credit: what is drawn is not billed, what is left at the end expires
	Prepaid  FundType = 2 // a contract whose commitment is such credit
	Postpaid FundType = 3 // a contract under which usage is billed as it comes, and what is left at the end as a true-up
)

var fundNames = [...]string{Wallet: "wallet", Prepaid: "prepaid", Postpaid: "postpaid"}

// String returns the name used in APIs.
func (t FundType) String() string {
	if t >= Wallet && t <= Postpaid {
		return fundNames[t]
	}
	return "unknown"
}

// FundBody is the body of `fund.open`. Its terms never change; it can end earlier.
type FundBody struct {
	ID       nhi.ID   `cbor:"1,keyasint"`
	Customer nhi.ID   `cbor:"2,keyasint"`
	Type     FundType `cbor:"3,keyasint"`
	Name     string   `cbor:"4,keyasint"`           // on invoices; no names of people
	Amount   uint64   `cbor:"5,keyasint"`           // credit or commitment of a term
	Price    uint64   `cbor:"6,keyasint,omitempty"` // what is billed for it in advance
	Priority uint8    `cbor:"7,keyasint,omitempty"` // lower ones are drawn first
	Meters   []string `cbor:"8,keyasint,omitempty"` // whose charges draw on it, ascending; none = all
	Fees     bool     `cbor:"9,keyasint,omitempty"` // fees draw on it, too

	Start  int64  `cbor:"10,keyasint,omitempty"` // ns; 0 = it pays for all that is not billed yet
	End    int64  `cbor:"11,keyasint,omitempty"` // ns, exclusive; 0 = never
	Months uint8  `cbor:"12,keyasint,omitempty"` // after which a new term begins; 0 = there is one
	Zone   string `cbor:"13,keyasint,omitempty"` // whose months these are; empty = UTC

	Rollover    uint8  `cbor:"14,keyasint,omitempty"` // percent of what is left that the next term keeps,
	RolloverMax uint64 `cbor:"15,keyasint,omitempty"` // at most this; 0 = no bound
	TopUpBelow  uint64 `cbor:"16,keyasint,omitempty"` // an invoice that leaves less
	TopUpTo     uint64 `cbor:"17,keyasint,omitempty"` // sells what is missing from this

	Overage []OverageTier `cbor:"18,keyasint,omitempty"`
}

// OverageTier prices what a term spends beyond its commitment.
type OverageTier struct {
	UpTo uint64 `cbor:"1,keyasint,omitempty"` // of that spending, by the book; 0 in the last tier
	Rate uint32 `cbor:"2,keyasint"`           // in ten thousandths of the book's price
}

// Encode returns the canonical body.
func (b FundBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeFundBody parses and checks the body of `fund.open`.
func DecodeFundBody(body []byte) (*FundBody, error) {
	var b FundBody
	return &b, decode(body, &b, b.Check, "fund")
}

// Scheduled says whether the fund counts by terms: a contract, or a wallet that renews.
func (b *FundBody) Scheduled() bool { return b.Type != Wallet || b.Months != 0 }

// Check refuses what is out of bounds, and terms that do not go together.
func (b *FundBody) Check() error {
	switch {
	case b.ID.IsZero() || b.Customer.IsZero():
		return invalid("id", "or customer is zero")
	case b.Type < Wallet || b.Type > Postpaid:
		return invalid("type", "is unknown")
	case b.Name == "" || !text(b.Name, MaxFeeName):
		return invalid("name", "is not one line of 1 to 64 bytes")
	case b.Amount == 0 || max(b.Amount, b.Price, b.RolloverMax, b.TopUpTo) > MaxFund:
		return invalid("amount", "is zero or out of range")
	case b.Type == Postpaid && b.Price != 0:
		return invalid("price", "is for a contract that is prepaid")
	case b.Start < 0 || b.Start == 0 && b.Scheduled():
		return invalid("start", "is missing, or before 1970")
	case b.End != 0 && b.End <= b.Start:
		return invalid("end", "is not after the start")
	case b.End == 0 && b.Months == 0 && b.Type != Wallet:
		return invalid("end", "is missing: a contract ends or renews")
	case b.Months > MaxMonths:
		return invalid("months", "are more than 36")
	case b.Zone != "" && !validZoneName(b.Zone):
		return invalid("zone", "is not the name of a time zone")
	case b.Rollover > 100 || b.Rollover == 0 && b.RolloverMax != 0:
		return invalid("rollover", "is not 1 to 100 percent")
	case b.Rollover != 0 && (b.Months == 0 || b.Type == Postpaid):
		return invalid("rollover", "is for credit that renews")
	case (b.TopUpBelow == 0) != (b.TopUpTo == 0) || b.TopUpBelow > b.TopUpTo:
		return invalid("top-up", "needs a threshold, and a target that is not below it")
	case b.TopUpTo != 0 && b.Scheduled():
		return invalid("top-up", "is for a wallet that does not renew")
	case len(b.Overage) > MaxOverage || len(b.Overage) > 0 && b.Type == Wallet:
		return invalid("overage", "is for a contract, in at most 8 tiers")
	}
	for i, m := range b.Meters {
		if i == MaxFundMeters || !validMeter(m) || i > 0 && b.Meters[i-1] >= m {
			return invalid("meters", "are not at most 32 names in ascending order")
		}
	}
	below := uint64(0)
	for i, t := range b.Overage {
		if last := i == len(b.Overage)-1; last && t.UpTo != 0 || !last && t.UpTo <= below || t.UpTo > MaxFund || t.Rate > MaxRate {
			return invalid("overage", "is not tiers in ascending order, the last without an end, at no more than 100 times the price")
		}
		below = t.UpTo
	}
	return nil
}

// Renewals returns when new terms begin, after one instant and up to another: on the start's day of the month and at its time of day, in a
// shorter month on the last day. loc is the fund's zone.
func (b *FundBody) Renewals(loc *time.Location, after, until int64) (list []int64) {
	if b.Months == 0 {
		return nil
	}
	if b.End != 0 {
		until = min(until, b.End-1)
	}
	s := time.Unix(0, b.Start).In(loc)
	for m := s.Month() + time.Month(b.Months); ; m += time.Month(b.Months) {
		days := time.Date(s.Year(), m+1, 0, 0, 0, 0, 0, time.UTC).Day()
		at := time.Date(s.Year(), m, min(s.Day(), days), s.Hour(), s.Minute(), s.Second(), s.Nanosecond(), loc)
		if at.After(time.Unix(0, until)) {
			return list
		}
		if at.UnixNano() > after {
			list = append(list, at.UnixNano())
		}
	}
}

// TopUpBody is the body of `fund.topup`: more credit in a wallet.
type TopUpBody struct {
	Fund   nhi.ID `cbor:"1,keyasint"`
	Amount uint64 `cbor:"2,keyasint"`
	Price  uint64 `cbor:"3,keyasint,omitempty"` // what the next invoice bills for it
	Reason string `cbor:"4,keyasint,omitempty"` // no names of people
}

// Encode returns the canonical body.
func (b TopUpBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeTopUpBody parses and checks the body of `fund.topup`.
func DecodeTopUpBody(body []byte) (*TopUpBody, error) {
	var b TopUpBody
	return &b, decode(body, &b, b.Check, "top-up")
}

// Check refuses what is out of bounds.
func (b *TopUpBody) Check() error {
	switch {
	case b.Fund.IsZero():
		return invalid("fund", "is zero")
	case b.Amount == 0 || max(b.Amount, b.Price) > MaxFund:
		return invalid("amount", "is zero or out of range")
	case !text(b.Reason, MaxInvoiceReason):
		return invalid("reason", "is not one line of at most 128 bytes")
	}
	return nil
}

// FundCloseBody is the body of `fund.close`: a fund ends with this leaf, and the invoice of this time settles it.
type FundCloseBody struct {
	Fund   nhi.ID `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint"`
	Cancel bool   `cbor:"3,keyasint,omitempty"` // no invoice settles it: nothing more is drawn or billed
}

// Encode returns the canonical body.
func (b FundCloseBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeFundCloseBody parses and checks the body of `fund.close`.
func DecodeFundCloseBody(body []byte) (*FundCloseBody, error) {
	var b FundCloseBody
	return &b, decode(body, &b, b.Check, "end of a fund")
}

// Check refuses what is out of bounds.
func (b *FundCloseBody) Check() error {
	if b.Fund.IsZero() {
		return invalid("fund", "is zero")
	}
	if b.Reason == "" || !text(b.Reason, MaxInvoiceReason) {
		return invalid("reason", "is not one line of 1 to 128 bytes")
	}
	return nil
}

// Drawdown is what an invoice does to a fund.
type Drawdown struct {
	Fund     nhi.ID `cbor:"1,keyasint"`
	Since    uint64 `cbor:"2,keyasint"`           // leaf that had last changed the fund when the invoice was made
	Added    uint64 `cbor:"3,keyasint,omitempty"` // by renewals, or an automatic top-up
	Returned uint64 `cbor:"4,keyasint,omitempty"` // of what was drawn before
	Drawn    uint64 `cbor:"5,keyasint,omitempty"`
	Expired  uint64 `cbor:"6,keyasint,omitempty"` // or billed as a true-up
	Spent    uint64 `cbor:"7,keyasint,omitempty"` // in the running term, with this invoice: of the fund,
	Over     uint64 `cbor:"8,keyasint,omitempty"` // and beyond it
}

func checkDrawdowns(list []Drawdown) error {
	for i, d := range list {
		if i == MaxFunds || i > 0 && bytes.Compare(list[i-1].Fund[:], d.Fund[:]) >= 0 || max(d.Since, d.Added, d.Returned, d.Drawn, d.Expired, d.Spent, d.Over) > MaxBalance {
			return invalid("funds", "are not at most 16 in ascending order, or out of range")
		}
	}
	return nil
}
