package report

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Table is a breakdown of a total.
type Table struct {
	Rows    []Row
	Omitted int // rows beyond maxRows
}

// Row is one part of a total.
type Row struct {
	Name     string
	Filter   string // the value that limits a report to the row; empty if none does
	Depth    int    // in a tree, whose totals include the rows below them
	Total    Amount
	Usage    Usage
	Percent  string // of the report's total
	Unpriced bool   // Total excludes usage without a price
}

// Usage counts model calls and their tokens.
type Usage struct{ Calls, Tokens Count }

// Count is a quantity. It prints with digit groups.
type Count struct{ price.Decimal }

func (c Count) String() string { return invoice.Grouped(c.Decimal.String()) }

// Short abbreviates a large count, as in "12.3M".
func (c Count) Short() string {
	for i, suffix := range []string{"B", "M", "K"} {
		unit := price.MustParse(fmt.Sprintf("1e%d", 9-3*i))
		if n := c.QuoRound(unit, 1, price.HalfUp); !n.Less(price.Int(1)) && !c.Less(price.Int(1000)) {
			return invoice.Grouped(n.Fixed(1)) + suffix
		}
	}
	return c.String()
}

func usageOf(u *cretov1.ModelUsage, d *decimals) Usage {
	return Usage{Count{d.parse(fmt.Sprint(u.GetCalls()))}, Count{d.parse(cmp.Or(u.GetTokens(), "0"))}}
}

func (u Usage) plus(v Usage) Usage {
	return Usage{Count{u.Calls.Add(v.Calls.Decimal)}, Count{u.Tokens.Add(v.Tokens.Decimal)}}
}

func (u Usage) minus(v Usage) Usage {
	return Usage{Count{u.Calls.Sub(v.Calls.Decimal)}, Count{u.Tokens.Sub(v.Tokens.Decimal)}}
}

// breakdowns fills the tables of a spend report.
type breakdowns struct {
	*Reader
	*decimals
	spend *Spend
	total price.Decimal
}

func (b *breakdowns) row(name string, amount price.Decimal, usage Usage) Row {
	return Row{Name: name, Total: NewAmount(amount, b.spend.Currency), Usage: usage, Percent: percent(amount, b.total)}
}

// limit returns the rows that a table has room for, and counts the rest.
func limit[T any](s *Spend, t *Table, rows []T) []T {
	if !s.export {
		t.Omitted = max(0, len(rows)-maxRows)
	}
	return rows[:len(rows)-t.Omitted]
}

func (b *breakdowns) models(groups []*cretov1.GroupCost) {
	s := b.spend
	for _, g := range limit(s, &s.Models, groups) {
		row := b.row(groupName(g, s.Dimension()), b.parse(g.GetAmount()), usageOf(g.GetModelUsage(), b.decimals))
		if len(g.GetValues()) == 1 {
			row.Filter = g.GetValues()[0]
		}
		// The API also counts money in another currency as unpriced. The page lists that separately.
		row.Unpriced = g.GetUnpriced() && len(s.Unpriced) > 0
		if row.Total.Exact != "0" || row.Filter != "" && row.Unpriced == g.GetUnpriced() {
			s.Models.Rows = append(s.Models.Rows, row)
		}
	}
}

// teamsOf returns the accounts below the first that are neither an agent's nor inside one.
func (r *Reader) teamsOf(ctx context.Context, accounts []*cretov1.AccountCost) (teams []*cretov1.AccountCost) {
	var ids []nhi.ID
	for _, a := range accounts {
		ids = append(ids, names.ToID(a.GetAccount()))
	}
	r.describeAll(ctx, names.Account, ids)
	open := make(map[nhi.ID]bool) // accounts that can have teams below them
	for i, a := range accounts {
		if e, _ := r.describe(ctx, names.Account, ids[i]); i == 0 {
			open[ids[i]] = true
		} else if e.Type != "agent" && open[names.ToID(a.GetParent())] {
			open[ids[i]], teams = true, append(teams, a)
		}
	}
	return teams
}

// outsideTeams names the cost of a report that belongs to none of its teams.
func (r *Reader) outsideTeams(ctx context.Context, s *Spend) string {
	if s.Account.IsZero() || s.Account == r.tenant {
		return noTeam
	}
	return r.accountName(ctx, s.Account)
}

func (b *breakdowns) teams(ctx context.Context, accounts []*cretov1.AccountCost) {
	s := b.spend
	teams, rest, restUsage := b.teamsOf(ctx, accounts), b.total, s.Usage
	for _, a := range teams {
		if a.GetDepth() == 1 {
			rest, restUsage = rest.Sub(b.parse(a.GetTotal())), restUsage.minus(usageOf(a.GetModelUsage(), b.decimals))
		}
	}
	for _, a := range limit(s, &s.Teams, byCost(teams, b.decimals)) {
		id := names.ToID(a.GetAccount())
		row := b.row(b.accountName(ctx, id), b.parse(a.GetTotal()), usageOf(a.GetModelUsage(), b.decimals))
		row.Filter, row.Depth = id.String(), int(a.GetDepth())-1
		s.Teams.Rows = append(s.Teams.Rows, row)
	}
	if !rest.IsZero() || !restUsage.Tokens.IsZero() {
		s.Teams.Rows = append(s.Teams.Rows, b.row(b.outsideTeams(ctx, s), rest, restUsage))
	}
}

// people lists what was used under each person's delegations.
func (b *breakdowns) people(ctx context.Context, links []*cretov1.LinkCost) {
	amounts, usage := make(map[nhi.ID]price.Decimal), make(map[nhi.ID]Usage)
	for _, l := range links {
		if id := names.ToID(l.GetIssuer()); l.GetDepth() == 0 {
			amounts[id], usage[id] = amounts[id].Add(b.parse(l.GetTotal())), usage[id].plus(usageOf(l.GetModelUsage(), b.decimals))
		}
	}
	b.identities(ctx, &b.spend.People, amounts, usage)
}

// agents lists what each agent used itself, under any of its delegations.
func (b *breakdowns) agents(ctx context.Context, links []*cretov1.LinkCost) {
	amounts, usage := make(map[nhi.ID]price.Decimal), make(map[nhi.ID]Usage)
	subjects := make(map[string]nhi.ID) // by link
	for _, l := range links {
		agent, used := names.ToID(l.GetSubject()), usageOf(l.GetModelUsage(), b.decimals)
		subjects[string(l.GetLinkId())] = agent
		amounts[agent], usage[agent] = amounts[agent].Add(b.parse(l.GetDirect())), usage[agent].plus(used)
		if l.GetDepth() > 0 {
			parent := subjects[string(l.GetParent())]
			usage[parent] = usage[parent].minus(used)
		}
	}
	b.identities(ctx, &b.spend.Agents, amounts, usage)
}

// identities fills a table with a row for each identity that used something.
func (b *breakdowns) identities(ctx context.Context, t *Table, amounts map[nhi.ID]price.Decimal, usage map[nhi.ID]Usage) {
	ids := slices.SortedFunc(maps.Keys(amounts), func(x, y nhi.ID) int { return cmp.Or(amounts[y].Cmp(amounts[x]), slices.Compare(x[:], y[:])) })
	ids = limit(b.spend, t, slices.DeleteFunc(ids, func(id nhi.ID) bool { return amounts[id].IsZero() && usage[id].Tokens.IsZero() }))
	b.describeAll(ctx, names.Identity, ids)
	for _, id := range ids {
		row := b.row(noDelegation, amounts[id], usage[id])
		if !id.IsZero() {
			row.Name, row.Filter = b.identityName(ctx, id), id.String()
		}
		t.Rows = append(t.Rows, row)
	}
}

func (b *breakdowns) delegations(ctx context.Context, links []*cretov1.LinkCost) {
	links = limit(b.spend, &b.spend.Delegations, byCost(links, b.decimals))
	var ids []nhi.ID
	for _, l := range links {
		ids = append(ids, names.ToID(l.GetIssuer()), names.ToID(l.GetSubject()))
	}
	b.describeAll(ctx, names.Identity, ids)
	for _, l := range links {
		row := b.row(noDelegation, b.parse(l.GetTotal()), usageOf(l.GetModelUsage(), b.decimals))
		if row.Depth = int(l.GetDepth()); len(l.GetLinkId()) > 0 {
			row.Name, row.Filter = b.identityName(ctx, names.ToID(l.GetSubject())), fmt.Sprintf("%x", l.GetLinkId())
			if row.Depth == 0 {
				row.Name = b.identityName(ctx, names.ToID(l.GetIssuer())) + " › " + row.Name
			}
		}
		b.spend.Delegations.Rows = append(b.spend.Delegations.Rows, row)
	}
}

type treeRow interface {
	GetDepth() uint32
	GetTotal() string
}

// byCost reorders a tree in depth-first order so that the most expensive sibling comes first.
func byCost[T treeRow](rows []T, d *decimals) []T {
	type subtree struct {
		total price.Decimal
		rows  []T
	}
	var siblings []subtree
	for len(rows) > 0 {
		end := 1
		for end < len(rows) && rows[end].GetDepth() > rows[0].GetDepth() {
			end++
		}
		siblings = append(siblings, subtree{d.parse(rows[0].GetTotal()), append([]T{rows[0]}, byCost(rows[1:end], d)...)})
		rows = rows[end:]
	}
	slices.SortStableFunc(siblings, func(a, b subtree) int { return b.total.Cmp(a.total) })
	var sorted []T
	for _, s := range siblings {
		sorted = append(sorted, s.rows...)
	}
	return sorted
}
