package notify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	changes "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
)

// topicChange is the topic of a change request that waits for any admin, whose ID is the subject. Only e-mail gets it.
const topicChange = "change.requested"

// AnnounceRequest queues the mail about a change request. It runs in Apply.
func AnnounceRequest(v ledger.View, r *changes.Request, at int64) []ledger.Write {
	m := outbox.Message{Topic: topicChange, Subject: r.ID, Until: r.Body.Expires}
	return outbox.Queue(v, at, m, outbox.Routing{Accepts: func(t string) bool { return t == channel.Email }})
}

// describeChange writes the mail and finds its recipients. There are none once the request has ended.
// It has nothing that the sender wrote; see addWeakenings.
func (n *notice) describeChange(state *approvalapi.State, e *endpoint, url string) {
	e.Settings.To = nil // the channel's fixed recipients need not be admins
	r := changes.Get(state.View, n.Message.Subject)
	if r == nil || r.State != changes.Waiting {
		return
	}
	sender := display.Line(cmp.Or(state.Personal(r.Body.Sender).Name, r.Body.Sender.String()))
	n.people = reachable(state, state.PeopleWith(roles.TenantAdmin))
	n.title = fmt.Sprintf("Change request %d", r.ID)
	n.subject = n.title + " from " + sender + " needs your confirmation"
	n.summary = sender + " proposes a change to the configuration. Nothing changes until a tenant admin confirms it with a passkey."
	if r.First != nil {
		first := display.Line(cmp.Or(state.Personal(r.First.Admin).Name, r.First.Admin.String()))
		n.people = slices.DeleteFunc(n.people, func(p person) bool { return p.id == r.First.Admin })
		n.subject = n.title + " from " + sender + " needs a second admin"
		n.summary = first + " has confirmed a protected change. Nothing changes until a second tenant admin confirms it with a passkey."
	}
	until := time.Unix(0, r.Body.Expires).UTC().Format("2006-01-02 15:04 MST")
	n.details, n.link = []string{"Review it before " + until + ":"}, url
}
