package modelcall

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/guardrail/dim"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// Status says how a call ended, as far as its evidence shows.
type Status string

// The statuses of a call.
const (
	Settled    Status = "settled"    // the gateway reported its usage
	Unbilled   Status = "unbilled"   // the gateway reported that the provider did not charge
	Unresolved Status = "unresolved" // the gateway does not know its usage
	Resolved   Status = "resolved"   // an administrator stated its usage
	Open       Status = "open"       // only the reservation is known
	Unused     Status = "unused"     // the gateway returned a spare reservation that no call used
)

func statusOf(leaf *verify.Leaf, b *kind.CallSettleBody) Status {
	switch {
	case leaf.Kind == kind.CallResolved:
		return Resolved
	case b.Unused:
		return Unused
	case b.Unresolved:
		return Unresolved
	case len(b.Quantities) == 0:
		return Unbilled
	}
	return Settled
}

// Summary is what verified evidence says about a call. Its JSON form is stable. Amounts are exact
// decimals, and integers are strings.
type Summary struct {
	ID         uint64            `json:"id,string"`
	Status     Status            `json:"status"`
	Reserved   string            `json:"reserved"` // RFC 3339
	Agent      string            `json:"agent"`
	Chain      []string          `json:"chain,omitempty"` // root first
	Root       *verify.Root      `json:"root,omitempty"`  // how the first of Chain was authenticated
	Account    string            `json:"account,omitempty"`
	Gateway    string            `json:"gateway"`
	Deployment string            `json:"deployment"`
	Provider   string            `json:"provider,omitempty"`
	Model      string            `json:"model"`
	Region     string            `json:"region,omitempty"`
	DataClass  string            `json:"data_class"`
	Tokens     map[string]string `json:"tokens,omitempty"`
	Dims       map[string]string `json:"dimensions,omitempty"`
	Currency   string            `json:"currency"`
	MaxCost    string            `json:"max_cost"`
	Estimated  bool              `json:"estimated,omitempty"` // MaxCost was not a guaranteed bound
	Cost       string            `json:"cost,omitempty"`      // empty for an open or unresolved call
	// WholeHold means that an administrator charged Held or else MaxCost, so Tokens are bounds.
	WholeHold  bool              `json:"whole_hold,omitempty"`
	Overrun    bool              `json:"overrun,omitempty"` // Cost exceeds MaxCost
	Book       string            `json:"book"`
	BookSHA256 string            `json:"book_sha256"`
	RequestID  string            `json:"request_id,omitempty"`
	Reason     string            `json:"reason,omitempty"`
	Names      map[string]string `json:"unverified_names,omitempty"` // by ID

	ServedModel    string `json:"served_model,omitempty"` // priced instead of Model
	Session        string `json:"session,omitempty"`
	Subagent       string `json:"subagent,omitempty"`
	EstimateReason string `json:"estimate_reason,omitempty"`
	Held           string `json:"held,omitempty"` // the hold, if the gateway lowered it from MaxCost
	// OutputLimit is the limit that the gateway set or lowered, if the reply reached it.
	OutputLimit uint64 `json:"output_limit,omitempty,string"`

	Spare bool   `json:"spare,omitempty"` // the gateway reserved before the call arrived
	Sent  string `json:"sent,omitempty"`  // RFC 3339, by the gateway's clock; only for a spare

	Guardrails []Guardrail `json:"guardrails,omitempty"`

	FallbackPrice bool `json:"-"` // part of Cost is at a model family's fallback price
}

// NotSent reports whether the gateway stated that it never sent the call.
func (s *Summary) NotSent() bool { return strings.HasPrefix(s.Reason, "not sent") }

// Lines returns the summary as aligned lines of text.
func (s *Summary) Lines() []string {
	var out []string
	add := func(label, value string) {
		if value != "" {
			out = append(out, fmt.Sprintf("%-11s %s", label, value))
		}
	}
	add("id", fmt.Sprintf("%d, reserved at %s", s.ID, s.Reserved))
	if s.Sent != "" {
		label := "sent"
		if s.NotSent() {
			label = "started"
		}
		add(label, s.Sent+" (by the gateway's clock)")
	}
	add("status", s.statusText())
	add("agent", s.identity(s.Agent))
	for i, id := range s.Chain {
		if i == 0 {
			add("chain", s.identity(id))
		} else {
			add("", "> "+s.identity(id))
		}
	}
	add("root", s.Root.String())
	add("account", s.Account)
	add("gateway", s.identity(s.Gateway))
	add("deployment", s.Deployment)
	add("provider", s.Provider)
	add("model", s.Model)
	if s.ServedModel != "" {
		add("served by", fmt.Sprintf("%q, whose prices apply", s.ServedModel))
	}
	add("session", s.Session)
	add("sub-agent", s.Subagent)
	add("region", s.Region)
	add("data class", s.DataClass)
	for _, g := range s.Guardrails {
		add("guardrail", fmt.Sprintf("%q: %q", g.Name, g.Verdict))
	}
	add("tokens", pairs(s.Tokens, "%s=%s"))
	if s.OutputLimit > 0 {
		add("truncated", fmt.Sprintf("the reply reached the gateway's output limit of %d tokens", s.OutputLimit))
	}
	dims := maps.Clone(s.Dims)
	shown := map[string]string{kind.DimSession: s.Session, kind.DimSubagent: s.Subagent, kind.DimRequestedModel: s.Model}
	maps.DeleteFunc(dims, func(name, value string) bool { return value != "" && shown[name] == value })
	delete(dims, kind.DimModel)
	delete(dims, kind.DimProvider)
	delete(dims, dim.Service) // those of a resolution are not the gateway's
	delete(dims, dim.Bedrock)
	add("dimensions", pairs(dims, "%q=%q"))
	maximum := s.MaxCost + " " + s.Currency
	if s.Estimated {
		maximum += " (an estimate)"
	}
	add("maximum", maximum)
	add("estimate", s.EstimateReason)
	if s.Held != "" {
		add("held", s.Held+" "+s.Currency+" (lowered by the gateway)")
	}
	switch cost := s.Cost + " " + s.Currency; {
	case s.Cost == "":
		add("cost", "unknown")
	case s.WholeHold:
		add("cost", cost+" (the whole hold; the tokens are its bounds)")
	case s.Overrun:
		add("cost", cost+" (recomputed; above the maximum)")
	case s.FallbackPrice:
		add("cost", cost+" (recomputed; an estimate, because the price book does not list a model)")
	default:
		add("cost", cost+" (recomputed)")
	}
	add("price book", fmt.Sprintf("%q, SHA-256 %s", s.Book, s.BookSHA256))
	add("request id", s.RequestID)
	add("reason", s.Reason)
	return out
}

func (s *Summary) statusText() string {
	switch s.Status {
	case Unbilled:
		return "unbilled: the gateway reported that the provider did not charge"
	case Unresolved:
		return "unresolved: the gateway did not learn the usage, so the call stayed held"
	case Unused:
		return "unused: the gateway reported that no call used this spare reservation"
	case Resolved:
		return "resolved by hand"
	case Open:
		return "open: the file has no settlement"
	}
	return string(s.Status)
}

func (s *Summary) identity(id string) string {
	if name, ok := s.Names[id]; ok {
		return fmt.Sprintf("%s (%q, name unverified)", id, name)
	}
	return id
}

func pairs(m map[string]string, format string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, fmt.Sprintf(format, k, m[k]))
	}
	return strings.Join(parts, " ")
}
