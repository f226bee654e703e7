package billing

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// FundVersion is a fund as a leaf has left it.
type FundVersion struct {
	*Fund
	Index uint64
}

// LatestFund returns a fund's present version.
func LatestFund(v ledger.View, id nhi.ID) (FundVersion, bool) {
	f, since, ok := funds.At(v, id[:], versions.Latest)
	return FundVersion{f, since}, ok
}

// FundHistory returns a fund's versions, the newest first. Apply must not call it.
func FundHistory(v ledger.View, id nhi.ID) (list []FundVersion) {
	funds.Back(v, id[:], versions.Latest, func(f *Fund, since uint64) bool {
		list = append(list, FundVersion{f, since})
		return true
	})
	return list
}

// AllFunds returns the funds that a customer has ever had. Apply must not call it.
func AllFunds(v ledger.View, customer nhi.ID) (ids []nhi.ID) {
	openFunds.Back(v, customer[:], versions.Latest, func(row *openRow, _ uint64) bool {
		for _, id := range row.Funds {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
		return true
	})
	return ids
}
