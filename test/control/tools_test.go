package control

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolapi"
	"github.com/creto-systems/creto/oversight/tooldef"
	"github.com/creto-systems/creto/test/lane"
)

// This model has an MCP server that changes its tools and its address. It checks that a grant runs
// only the definition that it covers, and that the record has each definition that a client got.

var toolNames = []string{"refund", "run_report"}

// version is one definition of a tool at one address.
type version struct {
	tool          string
	address, text int
}

func (v version) operation() string { return "mcp.shop." + v.tool }

func (v version) server() tooldef.Server {
	address := fmt.Sprintf("https://shop%d.example.com", v.address)
	return tooldef.NewServer(address, address)
}

// canonical returns the definition, after the server has listed it in one of two orders.
func (v version) canonical(order int) []byte {
	format := pick([]string{`{"name":%q,"description":"text %d"}`, `{ "description": "text %[2]d", "name": %[1]q }`}, order)
	return tooldef.Canonical(fmt.Appendf(nil, format, v.tool, v.text))
}

func (v version) digest(order int) nhi.Digest {
	return tooldef.Digest(v.server().ID, sha256.Sum256(v.canonical(order)))
}

// toolGrant is an owner's "always" grant, or an approver's standing grant for one owner's agent.
type toolGrant struct {
	owner   *employee
	tool    string
	covers  *version  // nil until a call binds it
	earlier []version // the definitions that can bind it
}

type toolRun struct {
	*run
	gateway *toolapi.Service
	address int
	texts   map[string]int
	grants  []*toolGrant

	first    map[string]version   // of each tool, if the server had not moved by then
	recorded map[string][]version // at the address of the tool's last listing
	listedAt int
	hasMoved bool
	rows     [][]string // what each row of the record must say
}

const toolRules = `
@id("reports") @oversight("owner") forbid (principal, action == Action::"mcp.shop.run_report", resource);
@id("refunds") @oversight("refunds") forbid (principal, action == Action::"mcp.shop.refund", resource);`

func newToolRun(t testing.TB) *toolRun {
	p := newProduct(t, level.Supported)
	r := &toolRun{run: newRun(p, level.Supported), texts: map[string]int{}, first: map[string]version{}, recorded: map[string][]version{}, listedAt: -1}
	r.gateway = toolapi.New(toolapi.Config{
		Approvals: approvalapi.New(approvalapi.Config{Reads: p}),
		Submit: func(_ context.Context, _ nhi.ID, name string, body []byte, addenda []nhi.Addendum) (edge.Result, error) {
			return edge.Result{EventResult: r.submit(p.Event(p.Node, name, body), addenda...)}, nil
		},
	})
	chain := kind.Chain{Name: "refunds", MaxStanding: int64(kind.MaxTTL), Steps: []kind.Step{{Eligible: []nhi.ID{r.admin.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Minute)}}}
	r.require(p.Authority, kind.Publish, &kind.PublishBody{Hard: sharedPolicy().Hard, Soft: toolRules, Chains: must(kind.EncodeChains([]kind.Chain{chain}))})
	rule := signinrule.New(everyone, r.shared[0].id, signinrule.MCPScope(), true)
	r.require(r.admin, access.Rules, &access.RulesBody{Rules: []access.Rule{rule}})
	r.signIn = []signInRule{{everyone, r.shared[0], true}}
	r.require(p.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: r.admin.ID, Roles: roles.SetOf(roles.TenantAdmin, roles.Approver).Roles()})
	return r
}

func (r *toolRun) current(tool string) version { return version{tool, r.address, r.texts[tool]} }

// changeTool waits for a day first, so that no limit keeps the change from the record.
func (r *toolRun) changeTool(s step) bool {
	r.p.Advance(25 * time.Hour)
	r.p.Tick()
	tool := pick(toolNames, s.a)
	r.texts[tool] = s.b % 3
	return r.tell("the server gives %s the text %d", tool, r.texts[tool])
}

func (r *toolRun) moveServer(s step) bool {
	r.address = s.a % 2
	return r.tell("the server has the address %d", r.address)
}

// list passes the tools to a client, and predicts the record's row.
func (r *toolRun) list(s step) bool {
	l := &tooldef.Listing{Name: "shop", Server: r.current("").server(), Agent: r.admin.ID, Tools: map[string][]byte{}}
	moved := r.listedAt >= 0 && r.listedAt != r.address
	r.listedAt, r.hasMoved = r.address, r.hasMoved || moved
	var row []string
	for _, tool := range toolNames {
		v := r.current(tool)
		l.Tools[v.operation()] = v.canonical(s.c)
		if len(r.recorded[tool]) == 0 && !r.hasMoved {
			r.first[tool] = v
		}
		if moved {
			r.recorded[tool] = nil
			delete(r.first, tool)
		}
		if !slices.Contains(r.recorded[tool], v) {
			r.recorded[tool] = append(r.recorded[tool], v)
			row = append(row, tool)
		}
	}
	if moved {
		row = append(row, "the new address")
		for _, g := range r.grants {
			g.earlier = nil
		}
	}
	if row != nil {
		r.rows = append(r.rows, append(row, l.Server.Address))
	}
	must(0, r.gateway.RecordTools(r.p.T.Context(), r.p.Tenant, l))
	return r.tell("a client lists the tools")
}

// grant gives an employee's agent a grant: as the console does, or one that names no definition.
func (r *toolRun) grant(s step) bool {
	e, tool := pick(r.employees[:2], s.a), pick(toolNames, s.b)
	if !r.logIn(e) {
		return false
	}
	g := &toolGrant{owner: e, tool: tool, earlier: slices.Clone(r.recorded[tool])}
	v := r.current(tool)
	body := &kind.StandingBody{Agent: e.id, Operation: v.operation(), Always: true, By: session(e.person)}
	by := r.p.Node
	switch {
	case tool == "refund":
		if slices.ContainsFunc(r.grants, func(other *toolGrant) bool { return other.owner == e && other.tool == tool }) {
			return false
		}
		by, body = r.admin, &kind.StandingBody{Agent: e.agent.id, Operation: v.operation(), Resource: "*", Uses: 1000, Duration: int64(kind.MaxTTL)}
	case s.c%3 != 0:
		g.covers, body.Command = &v, tooldef.GrantCommand(v.digest(s.c))
	}
	isRepeat := slices.ContainsFunc(r.grants, func(other *toolGrant) bool {
		return other.owner == e && other.tool == tool && (other.covers == nil) == (g.covers == nil) && (g.covers == nil || *other.covers == v)
	})
	if result := r.submit(r.p.Event(by, kind.Standing, body)); accepted(result) == isRepeat {
		panic(differ("grant", "a grant that is a repeat (%t) got %s: %q", isRepeat, result.Outcome, result.Detail))
	}
	if !isRepeat {
		r.grants = append(r.grants, g)
	}
	return r.tell("%s gets a grant for %s that covers %v", e.name, tool, g.covers)
}

// predict reports whether a call runs without a question, and whether a grant already had its definition.
func (r *toolRun) predict(e *employee, v version) (runs, wasBound bool) {
	var unbound *toolGrant
	var hasOther bool
	for _, g := range r.grants {
		switch {
		case g.owner != e || g.tool != v.tool:
		case g.covers == nil:
			unbound = g
		case *g.covers == v:
			return true, true
		default:
			hasOther = true
		}
	}
	if unbound != nil && !hasOther && (slices.Contains(unbound.earlier, v) || r.first[v.tool] == v) {
		unbound.covers = &v
		r.seen["a call binds a grant for "+v.tool]++
		return true, false
	}
	if hasOther || unbound != nil {
		r.seen["a change asks again for "+v.tool]++
	}
	return false, false
}

// callTool lists the tools and calls one, as a gateway does.
func (r *toolRun) callTool(s step) bool {
	e, v := pick(r.employees[:2], s.a), r.current(pick(toolNames, s.b))
	if !r.logIn(e) {
		return false
	}
	r.list(s)
	r.tell("%s's agent calls %v", e.name, v)
	t := r.tokens[len(r.tokens)-1]
	addenda := []nhi.Addendum{r.newAddendum(struct{}{}), r.newAddendum(tooldef.Reference{Address: v.server().Address, Digest: v.digest(s.c)}.Memory())}
	body := &kind.RequestBody{Key: kind.SlotKey(r.newDigest(), 0), Memory: nhi.AddendumDigest(addenda[1]), Action: kind.Action{
		Operation: v.operation(), Resource: registry.AccountResource(t.account.id), Parameters: []byte("{}"),
		Agent: e.agent.id, Arguments: nhi.AddendumDigest(addenda[0]),
	}}
	body.Rendered = body.Action.Digest()
	runs, wasBound := r.predict(e, v)

	result, enough := r.tryWithoutText(t, body, addenda)
	if !enough {
		text := r.newAddendum(tooldef.New(v.server(), v.canonical(s.c)))
		body.Checkpoint = nhi.AddendumDigest(text)
		result = r.submit(r.relay(t, kind.Request, body), append(addenda, text)...)
	}
	if !accepted(result) {
		panic(fmt.Errorf("the request got %s: %q", result.Outcome, result.Detail))
	}
	var verdict oversight.Verdict
	r.p.WithView(r.p.Tenant, func(view ledger.View) { verdict, _ = oversight.VerdictOf(view, result.Index) })
	switch {
	case verdict.Approved != runs:
		panic(differ("grant", "got approved %t, want %t", verdict.Approved, runs))
	case enough != (wasBound && v.tool == "run_report"):
		panic(differ("text", "the request was accepted without the definition's text: %t", enough))
	}
	return true
}

// tryWithoutText returns false if the edge needs the text of the definition.
func (r *toolRun) tryWithoutText(t *token, body *kind.RequestBody, addenda []nhi.Addendum) (_ ledger.EventResult, enough bool) {
	defer func() {
		if failure := recover(); failure != nil {
			if err, _ := failure.(error); !errors.Is(err, tooldef.ErrNeeded) {
				panic(failure)
			}
		}
	}()
	return r.submit(r.relay(t, kind.Request, body), addenda...), true
}

func (r *toolRun) recordedRows() []row {
	r.p.Advance(time.Second)
	return slices.DeleteFunc(r.p.record(0, r.p.Now).changes, func(c row) bool { return c["kind"] != control.KindTools })
}

func (r *toolRun) compareRecord() *mismatch {
	rows := r.recordedRows()
	if len(rows) != len(r.rows) {
		return differ("rows", "got the rows %v, want rows with %q", rows, r.rows)
	}
	for i, want := range r.rows {
		for _, word := range slices.Concat(toolNames, []string{"the new address"}, want) {
			if strings.Contains(rows[i]["change"], word) != slices.Contains(want, word) || rows[i]["author"] != "the MCP gateway" {
				return differ("rows", "got the row %v, want one with %q", rows[i], want)
			}
		}
	}
	return nil
}

var toolActions = map[string]func(*toolRun, step) bool{
	"call a tool": (*toolRun).callTool, "grant a tool": (*toolRun).grant, "list the tools": (*toolRun).list,
	"change a tool": (*toolRun).changeTool, "move the server": (*toolRun).moveServer,
}

func TestGrantsCoverOneDefinition(t *testing.T) {
	lane.Volume(t)
	names := slices.Concat(slices.Repeat([]string{"call a tool"}, 8), slices.Repeat([]string{"grant a tool", "change a tool"}, 3), []string{"list the tools", "move the server"})
	generate := func(seed uint64) []step { return draw(rand.New(rand.NewPCG(seed, 122)), names) }
	wanted := []string{control.KindTools}
	for _, tool := range toolNames {
		wanted = append(wanted, "a call binds a grant for "+tool, "a change asks again for "+tool)
	}
	explore(t, 12, generate, wanted, func(steps []step) (played result) {
		played.steps = steps
		cleanups := &cleaner{TB: t}
		defer cleanups.run()
		r := newToolRun(cleanups)
		defer func() { played.end(r.run, recover()) }()
		for _, s := range steps {
			r.p.Advance(time.Second)
			toolActions[s.action](r, s)
		}
		played.found = r.compareRecord()
		return played
	})
}

// A server that changes in every listing gets a bounded number of rows, and hides no other tool's change.
func TestChangingServerCannotFillTheRecord(t *testing.T) {
	r := newToolRun(t)
	list := func(versions ...version) {
		l := &tooldef.Listing{Name: "shop", Server: version{}.server(), Agent: r.admin.ID, Tools: map[string][]byte{}}
		for _, v := range versions {
			l.Tools[v.operation()] = v.canonical(0)
		}
		must(0, r.gateway.RecordTools(t.Context(), r.p.Tenant, l))
	}
	wantRows := func(count int, last string) {
		t.Helper()
		if rows := r.recordedRows(); len(rows) != count || !strings.HasSuffix(rows[count-1]["change"], last) {
			t.Fatalf("got %d rows that end with %v, want %d that end with %q", len(rows), rows[len(rows)-1], count, last)
		}
	}
	var many []version
	for i := range 300 {
		many = append(many, version{tool: fmt.Sprintf("tool%03d", i)})
	}
	list(many...)
	list(many...)
	wantRows(3, "tool298, tool299")

	for text := range 20 {
		list(version{tool: "tool000", text: text})
	}
	wantRows(6, "a changed definition of tool000; records no more changes of tool000 for up to a day")
	list(version{tool: "tool000", text: 20}, version{tool: "tool001", text: 1})
	wantRows(7, "a changed definition of tool001")

	for i := range 100 {
		list(version{tool: fmt.Sprint("random", i)})
	}
	wantRows(64, "; records no more changes of this server for up to a day")
	r.p.Advance(24 * time.Hour)
	r.p.Tick()
	list(version{tool: "tool000", text: 20}, version{tool: "random99"})
	wantRows(65, "a changed definition of tool000, and the new tool random99")
}
