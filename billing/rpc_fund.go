package billing

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxEntries bounds the history that is shown of a fund at once.
const maxEntries = 100

// ListFunds pages through wallets and contracts. The cursor is the id of the last one that the page before looked at.
func (s *service) ListFunds(ctx context.Context, req *cretov1.ListFundsRequest) (*cretov1.ListFundsResponse, error) {
	who := req.GetCustomer()
	if len(who) != len(nhi.ID{}) && (len(who) != 0 || req.GetOpen() != nil) {
		return nil, status.Error(codes.InvalidArgument, "customer must be 16 bytes")
	}
	var after []byte
	if req.GetCursor() != "" {
		id, err := nhi.ParseID(req.GetCursor())
		if err != nil {
			return nil, rpcarg.ErrCursor
		}
		after = id[:]
	}
	res := &cretov1.ListFundsResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) (err error) {
		if res.Read = info; req.GetOpen() != nil {
			res.Funds, err = s.open(v, nhi.ID(who), req.GetOpen())
			return err
		}
		looks, last := 0, nhi.ID{}
		funds.List(v, nil, after, func(_ []byte, since uint64, f *Fund) bool {
			if len(res.Funds) == rpcarg.PageSize(req.GetPageSize()) || looks == maxLooks {
				res.NextCursor = last.String()
				return false
			}
			if looks, last = looks+1, f.Body.ID; len(who) == 0 || f.Body.Customer == nhi.ID(who) {
				res.Funds = append(res.Funds, fundProto(f, since))
			}
			return true
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

// open returns what an invoice has to know of a customer's funds.
func (s *service) open(v ledger.View, customer nhi.ID, q *cretov1.OpenFunds) (list []*cretov1.Fund, err error) {
	index := indexOf(q.Index)
	for _, id := range OpenFunds(v, customer, index) {
		f, since := fundAt(v, id, index)
		loc, ok := s.meter.Location(v, f.Body.Zone)
		if !ok {
			return nil, status.Error(codes.FailedPrecondition, "the system log has no rules for a fund's time zone")
		}
		p := fundProto(f, since)
		p.RenewalsNs, list = f.Body.Renewals(loc, f.Settled.Until, q.GetToNs()), append(list, p)
	}
	return list, nil
}

// GetFund returns a wallet or a contract with its history.
func (s *service) GetFund(ctx context.Context, req *cretov1.GetFundRequest) (*cretov1.GetFundResponse, error) {
	if len(req.GetId()) != len(nhi.ID{}) {
		return nil, status.Error(codes.InvalidArgument, "id must be 16 bytes")
	}
	res := &cretov1.GetFundResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		f, since, ok := funds.At(v, req.GetId(), indexOf(req.Index))
		if !ok {
			return ErrNotFound
		}
		res.Read, res.Fund = info, fundProto(f, since)
		funds.Back(v, req.GetId(), since, func(f *Fund, index uint64) bool {
			res.History = append(res.History, &cretov1.FundEntry{Index: index, TimeNs: f.Cause.Time, Kind: f.Cause.Kind, Note: f.Cause.Note, Balance: f.Balance})
			return len(res.History) < maxEntries
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

func fundProto(f *Fund, since uint64) *cretov1.Fund {
	b := &f.Body
	p := &cretov1.Fund{
		Id: b.ID[:], Customer: b.Customer[:], Type: b.Type.String(), Name: b.Name, Currency: f.Currency, Amount: b.Amount, Price: b.Price,
		Priority: uint32(b.Priority), Meters: b.Meters, Fees: b.Fees, StartNs: b.Start, EndNs: b.End, Months: uint32(b.Months), Zone: b.Zone,
		RolloverPercent: uint32(b.Rollover), RolloverMax: b.RolloverMax, TopUpBelow: b.TopUpBelow, TopUpTo: b.TopUpTo,
		State: "open", Balance: f.Balance, Unbilled: f.Unbilled, Spent: f.Settled.Spent, Over: f.Settled.Over, SettledNs: f.Settled.Until, SinceIndex: since,
		RenewedNs: f.Settled.Renewed, Drawn: f.Settled.Drawn,
	}
	switch {
	case f.Canceled:
		p.State = "canceled"
	case !f.Open():
		p.State = "ended"
	}
	for _, t := range b.Overage {
		p.Overage = append(p.Overage, &cretov1.OverageTier{UpTo: t.UpTo, Rate: t.Rate})
	}
	return p
}
