package signup

import (
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// RepeatWindow is how long a top-up without an idempotency key blocks an identical one.
const RepeatWindow = time.Hour

// TopUp adds credit to a wallet.
type TopUp struct {
	Wallet nhi.ID
	Credits
	// Key makes the top-up idempotent for the life of the wallet. It can be empty.
	Key string
	// Label is whatever else distinguishes the request. Only its digest is stored.
	Label string
}

// The types of a Transaction.
const (
	Purchased = "purchased"
	Granted   = "granted"
	Invoiced  = "invoiced" // drawn by an invoice
	Voided    = "voided"   // expired, or taken back
)

// Transaction is one change of a wallet's balance.
type Transaction struct {
	ID, Wallet nhi.ID
	Type       string
	Amount     uint64 // in the currency's smallest unit
	Currency   string
	Rate       price.Decimal
	Time       time.Time
}

// TopUp returns a transaction for the paid credits and one for the granted ones, if there are any.
// A repeated key returns the first result. Without a key, a repeat cannot be told from a second
// purchase, so it is refused within RepeatWindow.
func (s *Service) TopUp(ctx context.Context, c Caller, t TopUp) ([]Transaction, error) {
	var reason string // finds the top-up in the wallet's history, also after a restore
	err := s.change(ctx, c, func(st *state) (next *step, err error) {
		reason, next, err = st.planTopUp(t)
		return next, err
	})
	if err != nil {
		return nil, err
	}
	return read(ctx, s, c, func(st *state) ([]Transaction, error) {
		history, err := st.findWallet(t.Wallet)
		if err != nil {
			return nil, err
		}
		details, _, err := st.walletDetailsOf(history)
		return transactionsAt(history, indexOfTopUp(history, reason), details.Rate), err
	})
}

func indexOfTopUp(history []billing.FundVersion, reason string) int {
	return slices.IndexFunc(history, func(f billing.FundVersion) bool { return f.Cause.Kind == kind.FundTopUp && f.Cause.Note == reason })
}

func (s *state) planTopUp(t TopUp) (reason string, _ *step, _ error) {
	history, err := s.findWallet(t.Wallet)
	if err != nil {
		return "", nil, refuse("wallet_id", "wallet_not_found", "no wallet has this ID")
	}
	details, kept, err := s.walletDetailsOf(history)
	if err != nil {
		return "", nil, err
	}
	if !kept {
		return "", nil, refuse("wallet_id", Invalid, "the wallet's rate_amount was erased with its customer's data; create another wallet")
	}
	b := kind.TopUpBody{Fund: t.Wallet}
	if b.Amount, b.Price, err = t.amounts(details.Rate, history[0].Currency); err != nil {
		return "", nil, err
	}
	if t.Key != "" {
		b.Reason = "top-up with key " + deriveID("key", t.Wallet, t.Key).String()
	} else {
		b.Reason = "top-up " + deriveID("request", t.Wallet, strconv.FormatUint(b.Amount, 10)+" "+strconv.FormatUint(b.Price, 10)+" "+t.Label).String()
	}
	if i := indexOfTopUp(history, b.Reason); i >= 0 {
		after, before := history[i], history[i+1]
		switch {
		case t.Key == "" && s.now-after.Cause.Time < int64(RepeatWindow):
			return "", nil, refuse("wallet_transaction", Exists, "an identical top-up was recorded at %s; to add another, give it an idempotency key",
				timeAt(after.Cause.Time).Format(time.RFC3339))
		case t.Key == "":
		case after.Balance-before.Balance != b.Amount || after.Unbilled-before.Unbilled != b.Price:
			return "", nil, refuse("idempotency_key", Invalid, "a top-up with other amounts has used this key")
		default:
			return b.Reason, nil, nil
		}
	}
	if s.hasEnded(history[0]) {
		return "", nil, refuse("wallet_id", "wallet_is_terminated", "the wallet has ended; create another one")
	}
	return b.Reason, &step{kind: kind.FundTopUp, body: b, isLast: true}, nil
}

// Transactions lists the changes of a wallet's balance.
func (s *Service) Transactions(ctx context.Context, c Caller, wallet nhi.ID, p Page) (List[Transaction], error) {
	return read(ctx, s, c, func(st *state) (list List[Transaction], _ error) {
		all, err := st.transactionsOf(wallet)
		if err != nil {
			return list, err
		}
		return listOf(all, p, func(t Transaction) (Transaction, error) { return t, nil })
	})
}

// walletPrefix is how many bytes of a transaction's ID are those of its wallet's.
const walletPrefix = 12

func transactionID(wallet nhi.ID, version, position int) nhi.ID {
	binary.BigEndian.PutUint32(wallet[walletPrefix:], uint32(version<<2|position))
	return wallet
}

// Transaction returns one change of a wallet's balance.
func (s *Service) Transaction(ctx context.Context, c Caller, id nhi.ID) (Transaction, error) {
	return read(ctx, s, c, func(st *state) (Transaction, error) {
		var wallet nhi.ID
		versions.Table[billing.Fund](billing.TableFund).List(st.View, id[:walletPrefix], nil, func(_ []byte, _ uint64, f *billing.Fund) bool {
			wallet = f.Body.ID
			return false
		})
		if _, own := st.checkWallet(wallet); own {
			all, err := st.transactionsOf(wallet)
			if err != nil {
				return Transaction{}, err
			}
			if i := slices.IndexFunc(all, func(t Transaction) bool { return t.ID == id }); i >= 0 {
				return all[i], nil
			}
		}
		return Transaction{}, NotFoundError("wallet_transaction")
	})
}

func (s *state) transactionsOf(wallet nhi.ID) (all []Transaction, _ error) {
	history, err := s.findWallet(wallet)
	if err != nil {
		return nil, err
	}
	details, _, err := s.walletDetailsOf(history)
	for i := range history {
		all = append(all, transactionsAt(history, i, details.Rate)...)
	}
	return all, err
}

// transactionsAt returns what one version of a wallet has changed. Their sum is the change of the balance.
func transactionsAt(history []billing.FundVersion, i int, rate price.Decimal) (list []Transaction) {
	after, before := history[i], new(billing.Fund)
	if i+1 < len(history) {
		before = history[i+1].Fund
	}
	add := func(what string, amount int64) {
		if amount > 0 {
			list = append(list, Transaction{
				ID: transactionID(after.Body.ID, len(history)-i, len(list)), Wallet: after.Body.ID, Type: what, Amount: uint64(amount),
				Currency: after.Currency, Rate: rate, Time: timeAt(after.Cause.Time),
			})
		}
	}
	change := int64(after.Balance) - int64(before.Balance) // both are at most kind.MaxBalance
	if after.Cause.Kind == kind.FundOpen || after.Cause.Kind == kind.FundTopUp {
		paid := min(change, int64(after.Unbilled)-int64(before.Unbilled))
		add(Purchased, paid)
		add(Granted, change-paid)
		return list
	}
	drawn := max(0, int64(after.Settled.Drawn)-int64(before.Settled.Drawn))
	add(Invoiced, drawn)
	add(Granted, change+drawn)
	add(Voided, -change-drawn)
	return list
}
