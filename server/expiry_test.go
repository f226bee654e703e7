package server

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/expiry"
	"github.com/creto-systems/creto/ops/doctor"
	"github.com/creto-systems/creto/test/fakes/mailpit"
	"github.com/creto-systems/creto/test/lane"
)

// issueForQuarter gives a service a token for 90 days.
func (c *channelTest) issueForQuarter(service nhi.ID) {
	c.submit(c.dial(c.Leader(), c.ReadToken, false), c.AuthorityKey, c.event(c.Tenant, c.Authority, registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: digestOf(rand.Text()), Agent: service, Actions: []string{"usage"}, Expires: c.Clock.Now().Add(90 * 24 * time.Hour).UnixNano(),
	}))
}

func (c *channelTest) gaugeValue(g prometheus.Gauge) float64 {
	var m dto.Metric
	if err := g.Write(&m); err != nil {
		c.t.Fatal(err)
	}
	return m.GetGauge().GetValue()
}

// surveyAfter advances the clock, and waits for the leader's next survey and its messages.
func (c *channelTest) surveyAfter(d time.Duration) {
	c.t.Helper()
	now := c.Clock.Advance(d)
	eventually(c.t, "a survey", func() bool { return c.gaugeValue(c.leader().metrics.expiry.surveyed) >= float64(now.Unix()) })
	c.drain()
}

func TestExpiryIsAnnounced(t *testing.T) {
	lane.Integration(t)
	const day = 24 * time.Hour
	c := newChannelTest(t, 3, 0) // its agents are short-lived
	c.addSlack("chat")
	hook := c.addWebhook("tickets")
	cc := c.dial(0, c.ReadToken, false)
	renewed, _ := c.register(cc, registry.Service)
	forgotten, _ := c.register(cc, registry.Service)
	c.issueForQuarter(renewed)
	c.issueForQuarter(forgotten)

	want := func(stage expiry.Stage, count float64, finding string, digests int) {
		t.Helper()
		for _, s := range expiry.Stages() {
			got := c.gaugeValue(c.leader().metrics.expiry.expiring.WithLabelValues(string(expiry.Service), string(s)))
			if want := map[expiry.Stage]float64{stage: count}[s]; got != want {
				t.Errorf("%s: got the metric %g for stage %s, want %g", finding, got, s, want)
			}
		}
		report := new(doctor.Report)
		report.CheckTenant(doctor.SurveyTenant(t.Context(), c.dial(c.Leader(), c.ReadToken, false), c.Tenant), true)
		if f := report.Findings[0]; !strings.HasPrefix(fmt.Sprint(f.Level, " ", f.Message), finding) {
			t.Errorf("got the findings %+v, want %q", report.Findings, finding)
		}
		if c.slackMessages(digests); len(hook.received()) != digests {
			t.Fatalf("%s: got %d webhooks, want %d", finding, len(hook.received()), digests)
		}
	}
	c.surveyAfter(59 * day)
	want("", 0, "ok no agent", 0)

	c.surveyAfter(2 * day)
	want(expiry.WithinMonth, 2, "warning 2 services expire within 30 days: "+renewed.String(), 1)
	got := hook.received()[0]
	groups, _ := json.Marshal(got.Data["groups"])
	if got.Type != "access.expiring" || !strings.HasPrefix(string(groups), `[{"count":"2","first":[{"expires":"`) ||
		!strings.HasSuffix(string(groups), `"id":"`+forgotten.String()+`"}],"kind":"service","stage":"30d"}]`) {
		t.Errorf("got the webhook %s, want a digest of both services", got.body)
	}
	if text := fmt.Sprint(c.slack.Messages()[0].Texts()); !strings.Contains(text, "2 services expire within 30 days") || !strings.Contains(text, "creto token create") {
		t.Errorf("got %s in Slack, want the services and the fix", text)
	}

	registrar, _ := c.register(cc, registry.Human)
	c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: registrar, Roles: []roles.Role{roles.Registrar}})
	if tenant := doctor.SurveyTenant(t.Context(), c.dialMember(registry.Human, registrar), c.Tenant); tenant.Err != nil || len(tenant.Groups) != 1 {
		t.Errorf("got %+v with a registrar's certificate, want the services", tenant)
	}

	// Neither a new leader nor a restarted node repeats the digest.
	old := c.Leader()
	c.stopNodes(old)
	c.leader()
	c.launchNodes(old)
	c.surveyAfter(2 * day)
	want(expiry.WithinMonth, 2, "warning 2 services", 1)

	c.issueForQuarter(renewed)
	c.surveyAfter(expiry.SurveyInterval)
	want(expiry.WithinMonth, 1, "warning 1 service expires within 30 days: "+forgotten.String(), 1)

	c.surveyAfter(28 * day)
	want(expiry.Expired, 1, "failure 1 service expired: "+forgotten.String(), 2)

	c.issueForQuarter(forgotten)
	c.surveyAfter(expiry.SurveyInterval)
	want("", 0, "ok no agent", 2)
}

func TestExpiryIsMailed(t *testing.T) {
	lane.System(t)
	const day = 24 * time.Hour
	mail := mailpit.Start(t)
	c := newChannelTest(t, 1, 0)
	c.addEmail(mail.SMTP)
	service, _ := c.register(c.dial(0, c.ReadToken, false), registry.Service)
	c.issueForQuarter(service)
	c.surveyAfter(61 * day)
	if got := c.status("mail").LastError; !strings.Contains(got, "has no recipient") {
		t.Errorf("got the error %q, want one about the missing recipient", got)
	}

	c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: c.approvers[1], Roles: []roles.Role{roles.TenantAdmin}})
	c.surveyAfter(23 * day)
	mail.Await(t, "a1@example.com", "1 service expires within 7 days: "+service.String())
	mail.Await(t, "a1@example.com", "set the roles of")

	c.addEmail(mail.SMTP, "platform@example.com")
	c.drain()
	c.surveyAfter(7 * day)
	// The admin is also told of their new role, and through both configurations of the new channel.
	if mail.Await(t, "platform@example.com", "1 service expired"); len(mail.Messages(t)) != 2+3 {
		t.Errorf("got %d mails, want one for each digest and three about the control", len(mail.Messages(t)))
	}
}
