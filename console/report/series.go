package report

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxSeries = 6 // without the sum of the smallest
	chartTime = 8 * time.Second
)

// costs are amounts by series key.
type costs map[string]price.Decimal

func (c costs) sum() price.Decimal { return price.Sum(slices.Collect(maps.Values(c))...) }

func (c costs) minus(other costs) costs {
	out := maps.Clone(c)
	for key, amount := range other {
		out[key] = out[key].Sub(amount)
	}
	return out
}

// split divides a cost into series. The key of an agent or a team is its ID.
func (r *Reader) split(ctx context.Context, res *cretov1.QueryCostResponse, by string) (costs, error) {
	var d decimals
	c := make(costs)
	add := func(key, amount string) { c[key] = c[key].Add(d.parse(amount)) }
	switch by {
	case "model", "repository":
		for _, g := range res.GetGroups() {
			add(groupName(g, by), g.GetAmount())
		}
	case "product":
		for _, p := range res.GetProducts() {
			add(productName(p), p.GetAmount())
		}
	case "team":
		add("", res.GetAmount())
		for _, a := range r.teamsOf(ctx, res.GetAccounts()) {
			if a.GetDepth() == 1 {
				add(string(a.GetAccount()), a.GetTotal())
				c[""] = c[""].Sub(d.parse(a.GetTotal()))
			}
		}
	case "agent":
		for _, l := range res.GetLinks() {
			add(string(l.GetSubject()), l.GetDirect())
		}
	}
	return c, d.err
}

// costOverTime returns the cost that each interval adds to total, which is the cost of them all.
//
// Linear prices let it price each interval alone. Tiers, minimums and packages apply to the whole
// range, and those results then do not add up. In that case it takes the differences of running
// totals, which reads the range once per interval.
func costOverTime(list []interval, total costs, query func(Range) (costs, error)) ([]costs, error) {
	out := make([]costs, len(list))
	rest := total
	for i, in := range slices.Backward(list) { // the newest first, before the server's cache moves past it
		var err error
		if out[i], err = query(in.Range); err != nil {
			return nil, err
		}
		rest = rest.minus(out[i])
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(rest)), func(d price.Decimal) bool { return !d.IsZero() }) {
		return out, nil
	}
	before := costs{}
	for i, in := range list {
		running := total
		if i < len(list)-1 {
			var err error
			if running, err = query(Range{list[0].From, in.To}); err != nil {
				return nil, err
			}
		}
		out[i], before = running.minus(before), running
	}
	return out, nil
}

// chart draws the cost that req returned as res. If that takes too long, it adds a note instead.
func (r *Reader) chart(ctx context.Context, s *Spend, req *cretov1.QueryCostRequest, res *cretov1.QueryCostResponse) error {
	total, err := r.split(ctx, res, s.By)
	if err != nil {
		return err
	}
	// Events that commit after the total was read must not enter the chart.
	end := min(s.To.UnixNano(), res.GetRead().GetTimeNs()+1)
	unit, all := s.intervals()
	past := slices.DeleteFunc(slices.Clone(all), func(in interval) bool { return in.From.UnixNano() >= end })
	limited, cancel := context.WithTimeout(ctx, chartTime)
	defer cancel()
	bars, err := costOverTime(past, total, func(in Range) (costs, error) {
		part := proto.CloneOf(req)
		s.limitRows(part, timeTable)
		part.FromTimeNs, part.ToTimeNs, part.Consistency = in.From.UnixNano(), min(in.To.UnixNano(), end), local
		if books := res.GetBooks(); len(books) > 0 && part.ToTimeNs <= books[0].GetFromTimeNs() {
			return costs{}, nil
		}
		answer, err := r.cost(limited, part)
		if err != nil {
			return nil, err
		}
		return r.split(ctx, answer, s.By)
	})
	if errors.Is(err, errSlow) || status.Code(err) == codes.DeadlineExceeded {
		s.Notes = append(s.Notes, "The chart was left out because it takes too long to compute. Choose a shorter period.")
		return nil
	}
	if err != nil {
		return err
	}

	keys := slices.SortedFunc(maps.Keys(total), func(a, b string) int { return cmp.Or(total[b].Cmp(total[a]), cmp.Compare(a, b)) })
	keys = slices.DeleteFunc(keys, func(key string) bool { return total[key].IsZero() })
	keys = keys[:min(len(keys), maxSeries)]
	labels := slices.Clone(keys)
	for i, key := range keys {
		switch id := names.ToID([]byte(key)); {
		case s.By == "agent":
			labels[i] = cmp.Or(r.identityName(ctx, id), noDelegation)
		case s.By == "team" && id.IsZero():
			labels[i] = r.outsideTeams(ctx, s)
		case s.By == "team":
			labels[i] = r.accountName(ctx, id)
		}
	}
	values, other := make([][]price.Decimal, len(bars)), false
	for i, bar := range bars {
		for _, key := range keys {
			values[i] = append(values[i], bar[key])
		}
		rest := bar.sum().Sub(price.Sum(values[i]...))
		values[i], other = append(values[i], rest), other || !rest.IsZero()
	}
	if other {
		labels = append(labels, "Other")
	}
	s.Chart = newChart(unit, s.Currency, all, labels, values)
	return nil
}
