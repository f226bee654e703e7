package reconcile

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
)

// Rows accounts for every row of the files: Total = Matched + Listed + Skipped.
type Rows struct {
	Total   uint64 `json:"total"`
	Matched uint64 `json:"matched"` // with the gateway's probes
	Listed  uint64 `json:"listed"`  // compared, and part of a finding
	Skipped uint64 `json:"skipped"`
	// SkippedModel counts the skipped charges of model services, which are findings too.
	SkippedModel uint64 `json:"skipped_model_service"`
}

// Skipped sums the rows of one service that were not compared for one reason.
type Skipped struct {
	Reason   string `json:"reason"`
	Service  string `json:"service"` // or else the file's format
	Rows     uint64 `json:"rows"`
	Cost     string `json:"cost,omitempty"` // empty if the rows state none
	Currency string `json:"currency,omitempty"`
}

// Amount returns the cost with its currency.
func (s Skipped) Amount() string {
	if s.Cost == "" {
		return "no readable amount"
	}
	return strings.TrimSpace(s.Cost + " " + s.Currency)
}

// The reasons to skip a row, in addition to those of package providerfile.
const (
	skipRepeated = "repeated"
	skipOutside  = "outside_period"
	skipFailed   = "failed_request"
)

type skipKey struct {
	reason, service, currency string
	priced                    bool
}

type skipSum struct {
	rows uint64
	cost *big.Int // never modified, so that a table can be cloned
}

type skipTable map[skipKey]skipSum

func (t skipTable) add(reason, service string, rows int64, s statement) {
	key := skipKey{reason, fmt.Sprintf("%.200s", service), s.currency, s.priced}
	if _, ok := t[key]; !ok && len(t) >= MaxListed {
		key.service = "(further services)"
	}
	old, cost := t[key], big.NewInt(s.cost)
	t[key] = skipSum{old.rows + uint64(rows), cost.Add(cost, cmp.Or(old.cost, new(big.Int)))}
}

// countSkipped adds the skipped rows to the result, and those of model services to the findings.
func (m *match) countSkipped() {
	r := &m.Result
	r.Skipped = []Skipped{}
	byReason := map[string]uint64{}
	for key, sum := range m.skipped {
		s := Skipped{Reason: key.reason, Service: key.service, Rows: sum.rows, Currency: key.currency}
		switch {
		case sum.cost.BitLen() > 63: // a whole cloud's bill in a currency with small units
			s.Cost = new(big.Rat).SetFrac(sum.cost, big.NewInt(1e9)).FloatString(9)
		case key.priced:
			s.Cost = amountText(sum.cost.Int64(), key.currency)
		}
		r.Skipped = append(r.Skipped, s)
		r.Rows.Skipped += s.Rows
		byReason[s.Reason] += s.Rows
	}
	slices.SortFunc(r.Skipped, func(a, b Skipped) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Currency+a.Cost, b.Currency+b.Cost))
	})
	r.Counts.Repeated, r.Counts.Outside, r.Counts.Failed = byReason[skipRepeated], byReason[skipOutside], byReason[skipFailed]
	for _, s := range r.Skipped {
		if s.Reason == providerfile.SkipModelCharge && !m.v1 {
			r.Rows.SkippedModel += s.Rows
			amount := &Figures{Cost: s.Cost, Currency: s.Currency}
			m.add(onlyProvider, Finding{Time: r.From, Provider: amount, Note: "not compared: " + s.Service}, nil)
		}
	}
}
