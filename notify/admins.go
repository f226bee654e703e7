package notify

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// adminChannel is the e-mail channel that `creto setup` keeps.
const adminChannel = "mail"

// ErrNoAdminChannel means that a tenant has no channel for mail to its admins.
var ErrNoAdminChannel = errors.New("the tenant has no e-mail channel named " + adminChannel)

// AdminMail is a message to a tenant's admins.
type AdminMail struct {
	ID            [16]byte // the same on every attempt
	Subject, Text string
	Reached       []nhi.ID // the admins who have it already
}

// Admins mails a tenant's admins. It reads only this node's state and bypasses the outbox, so it
// works without a quorum.
type Admins struct {
	s      *Service
	tenant nhi.ID
}

// Admins returns the admins of a tenant.
func (s *Service) Admins(tenant nhi.ID) Admins { return Admins{s, tenant} }

// Count returns the number of admins who have an e-mail address, or ErrNoAdminChannel.
func (a Admins) Count(ctx context.Context) (count int, err error) {
	err = a.read(ctx, func(_ *approvalapi.State, _ outbox.Channel, admins []person) error {
		count = len(admins)
		return nil
	})
	return count, err
}

// Send mails the admins who are not in m.Reached, and adds those whom it reaches. The error of an
// attempt that need not be repeated is a permanent *outbox.SendError.
func (a Admins) Send(ctx context.Context, m *AdminMail) error {
	var e *endpoint
	n := &notice{Delivery: &outbox.Delivery{Tenant: a.tenant, Message: outbox.Message{ID: m.ID}}, title: m.Subject, summary: m.Text}
	err := a.read(ctx, func(state *approvalapi.State, c outbox.Channel, admins []person) (err error) {
		if len(admins) == 0 {
			return errors.New("no tenant admin has an e-mail address")
		}
		n.Channel, n.people = c, slices.DeleteFunc(admins, func(p person) bool { return slices.Contains(m.Reached, p.id) })
		e, err = openEndpoint(state, c)
		return err
	})
	if err != nil {
		return err
	}
	e.Settings.To = nil // the channel's fixed recipients need not be admins
	ctx, cancel := context.WithTimeout(ctx, SendTimeout(n.Channel))
	defer cancel()
	report, err := a.s.sendEmail(ctx, e, n)
	m.Reached = append(m.Reached, report.Reached...)
	return sendError(err, e, n)
}

func (a Admins) read(ctx context.Context, fn func(*approvalapi.State, outbox.Channel, []person) error) error {
	err := a.s.cfg.Approvals.Read(ctx, a.tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *approvalapi.State) error {
		c, ok := outbox.GetChannel(state.View, adminChannel)
		if !ok || c.Type != channel.Email {
			return ErrNoAdminChannel
		}
		return fn(state, c, reachable(state, state.PeopleWith(roles.TenantAdmin)))
	})
	if errors.Is(err, ledger.ErrNoLedger) || errors.Is(err, ledger.ErrNotFound) {
		return ErrNoAdminChannel
	}
	return err
}
