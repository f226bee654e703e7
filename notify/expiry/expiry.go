// Package expiry finds the agents, services, gateways, connection tokens and read tokens whose access
// ends soon. It is the one source for `creto doctor`, the metrics and the notification channels.
//
// A survey only reads the registry, so it covers credentials of any age and adds no work to events.
// The only replicated state is the time of a tenant's last digest.
package expiry

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/nhi"
)

const day = 24 * time.Hour

const (
	// Notice is how long before its end access is reported, at most.
	Notice = 30 * day
	// Retention is how long access stays reported after its end.
	Retention = 7 * day
)

// Kind says whose access ends. The values are stored in events and used as metric labels.
type Kind string

// The kinds.
const (
	Gateway   Kind = "gateway" // a service with the inference role
	Agent     Kind = "agent"
	Service   Kind = "service"
	ReadToken Kind = "read_token"
	// ConnectionToken is the token of a registrar or a tenant admin. Its member is the holder.
	ConnectionToken Kind = "connection_token"
)

// Kinds returns all kinds.
func Kinds() []Kind { return []Kind{Gateway, Agent, Service, ConnectionToken, ReadToken} }

// Noun returns the kind as prose.
func (k Kind) Noun() string { return strings.ReplaceAll(string(k), "_", " ") }

// Stage says how near the end is. The values are stored in events and used as metric labels.
type Stage string

// The stages.
const (
	Expired     Stage = "expired"
	WithinDay   Stage = "1d"
	WithinWeek  Stage = "7d"
	WithinMonth Stage = "30d"
)

// Stages returns all stages, the most urgent first.
func Stages() []Stage { return []Stage{Expired, WithinDay, WithinWeek, WithinMonth} }

// term is when a credential ends, and for how long it was issued.
type term struct {
	ends     int64 // ns
	lifetime time.Duration
}

// stage returns "" if the credential is not reported at a time. No credential is reported before
// the last third of its lifetime, so that a new one raises no warning.
func (t term) stage(now int64) Stage {
	switch left := time.Duration(t.ends - now); {
	case t.lifetime < authn.ShortLifetime || !near(t.ends, now) || left > t.lifetime/3:
		return ""
	case left <= 0:
		return Expired
	case left <= day:
		return WithinDay
	case left <= 7*day:
		return WithinWeek
	}
	return WithinMonth
}

// near reports whether an end is close enough to be reported, whatever the lifetime.
func near(ends, now int64) bool { return ends > now-int64(Retention) && ends <= now+int64(Notice) }

// Member is an identity or a read token, and the end of its access.
type Member struct {
	ID         []byte // an identity's ID, or a read token's SHA-256
	Ends       int64  // ns
	Registered uint64 // index of the identity's registration; not in digests
}

// Identity returns false for a read token.
func (m Member) Identity() (nhi.ID, bool) {
	if len(m.ID) != len(nhi.ID{}) {
		return nhi.ID{}, false
	}
	return nhi.ID(m.ID), true
}

// String returns the ID in the form that the CLI accepts.
func (m Member) String() string {
	if id, ok := m.Identity(); ok {
		return id.String()
	}
	return hex.EncodeToString(m.ID)
}

// Group has the members of one kind in one stage.
type Group struct {
	Kind  Kind
	Stage Stage
	Count uint64
	First []Member // those whose access ends first
}

// Urgent reports whether work has stopped or stops within a day. Read tokens are never urgent,
// because many are meant to end, such as an auditor's.
func (g Group) Urgent() bool {
	return g.Kind != ReadToken && (g.Stage == Expired || g.Stage == WithinDay)
}

// Describe returns a line such as `2 agents expire within 7 days: "bot" (2027-01-02 15:04 UTC) and
// 1 more`. It lists at most limit members. name returns "" for an identity without a readable name.
func (g Group) Describe(limit int, name func(nhi.ID) string) string {
	noun, verb := g.Kind.Noun(), "expires"
	if g.Count != 1 {
		noun, verb = noun+"s", "expire"
	}
	when := map[Stage]string{
		Expired: "expired", WithinDay: verb + " within a day", WithinWeek: verb + " within 7 days", WithinMonth: verb + " within 30 days",
	}
	text, separator := fmt.Sprintf("%d %s %s", g.Count, noun, when[g.Stage]), ": "
	listed := g.First[:min(limit, len(g.First))]
	for _, m := range listed {
		label := m.String()
		if id, ok := m.Identity(); ok {
			if name := name(id); name != "" {
				label = fmt.Sprintf("%.64q", name)
			}
		}
		text += fmt.Sprintf("%s%s (%s)", separator, label, time.Unix(0, m.Ends).UTC().Format("2006-01-02 15:04 UTC"))
		separator = ", "
	}
	if n := uint64(len(listed)); n > 0 && g.Count > n {
		text += fmt.Sprintf(" and %d more", g.Count-n)
	}
	return text
}

// Fix says how to renew access of this kind, or how to stop its warning.
func (k Kind) Fix() string {
	switch k {
	case Gateway:
		return "run `creto inference register` with the gateway's directory, then reload or restart each replica; if the gateway is retired, revoke its identity"
	case Agent:
		return "run `creto agent renew --expiring-within 30d` and deploy the new tokens; revoke the agents that are retired"
	case ConnectionToken:
		return "the holder runs `creto token rotate FILE --out NEW_FILE` or, after the expiry, `creto token create --identity NAME --out FILE` over another administrator's connection"
	case Service:
		return "run `creto token create --agent NAME`, after `creto delegation create` if its delegation ends; revoke the tokens that are unused"
	}
	return "run `creto token create` with the same roles, or `creto token revoke SHA256` for a token that is meant to end"
}
