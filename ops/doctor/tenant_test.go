package doctor

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/expiry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCheckTenant(t *testing.T) {
	now, id := time.Unix(1_800_000_000, 0), nhi.ID{1}
	member := func(left time.Duration) []expiry.Member {
		return []expiry.Member{{ID: id[:], Ends: now.Add(left).UnixNano()}}
	}
	listing := func(kind expiry.Kind, stage expiry.Stage, left time.Duration) (l expiry.Listing) {
		if stage != "" {
			l.Groups = []expiry.Group{{Kind: kind, Stage: stage, Count: 3, First: member(left)}}
		}
		if kind == expiry.Gateway {
			l.Gateways = member(left)
		}
		return l
	}
	valid := listing(expiry.Gateway, "", 31*day)
	call := func(cost, currency string, age time.Duration) *cretov1.OpenCall {
		return &cretov1.OpenCall{MaxCost: cost, Currency: currency, ReservedNs: now.Add(-age).UnixNano()}
	}
	for _, c := range []struct {
		tenant       Tenant
		only         bool
		levels, text string
	}{
		{Tenant{}, false, "expiry:ok ", "no agent"},
		{Tenant{Err: errors.New("denied")}, false, "expiry:ok ", "not checked"},
		{Tenant{Err: errors.New("denied")}, true, "access:failure ", "cannot read the tenant: denied"},
		{Tenant{Listing: listing(expiry.Agent, expiry.WithinMonth, 29*day)}, true, "expiry:warning ", "3 agents expire within 30 days: " + id.String()},
		{
			Tenant{Listing: listing(expiry.Agent, expiry.WithinWeek, 2*day), Names: map[nhi.ID]string{id: "bot\x1b"}},
			true, "expiry:warning ", `"bot\x1b" (2027-01-17 08:00 UTC) and 2 more`,
		},
		{Tenant{Listing: listing(expiry.Service, expiry.WithinDay, time.Hour)}, true, "expiry:failure ", "3 services expire within a day"},
		{Tenant{Listing: listing(expiry.Agent, expiry.Expired, -day)}, true, "expiry:failure ", "3 agents expired"},
		{Tenant{Listing: listing(expiry.ReadToken, expiry.Expired, -day)}, true, "expiry:warning ", "3 read tokens expired"},
		{Tenant{Listing: valid}, false, "expiry:ok gateway:ok calls:ok ", "valid for 31 days"},
		{Tenant{Listing: valid, CallsErr: errors.New("denied")}, false, "expiry:ok gateway:ok calls:ok ", "not checked"},
		{Tenant{Listing: listing(expiry.Gateway, expiry.WithinMonth, 29*day)}, false, "expiry:ok gateway:warning calls:ok ", "expires in 29 days"},
		{Tenant{Listing: listing(expiry.Gateway, expiry.WithinDay, 3*time.Hour)}, false, "expiry:ok gateway:failure calls:ok ", "expires in 3 hours"},
		{Tenant{Listing: listing(expiry.Gateway, "", -10*day)}, false, "expiry:ok gateway:failure calls:ok ", "expired on 2027-01-05"},
		{Tenant{Listing: expiry.Listing{Gateways: []expiry.Member{{ID: id[:]}}}}, false, "expiry:ok gateway:failure calls:ok ", "no valid token"},
		{Tenant{Listing: expiry.Listing{Gateways: []expiry.Member{{ID: id[:], Ends: expiry.Never}}}}, false, "expiry:ok gateway:ok calls:ok ", "needs none"},
		{
			Tenant{Listing: valid, Unresolved: []*cretov1.OpenCall{call("1.25", "USD", 3*day), call("2", "EUR", day), call("0.5", "USD", day)}},
			false, "expiry:ok gateway:ok calls:warning ", "3, holding 2.00 EUR and 1.75 USD; the oldest began 3 days ago",
		},
	} {
		c.tenant.Now = now.UnixNano()
		r := new(Report)
		r.CheckTenant(&c.tenant, c.only)
		var levels, text string
		for _, f := range r.Findings {
			levels += fmt.Sprintf("%s:%s ", f.Check, f.Level)
			text += f.Message + "\n"
		}
		if levels != c.levels || !strings.Contains(text, c.text) {
			t.Errorf("got %q and %q, want %q and %q", levels, text, c.levels, c.text)
		}
	}
}
