// Package notify delivers the outbox's messages by e-mail, Slack, Teams and webhook, and records
// the decisions that come back through those channels.
//
// This folder also holds the settings of channels and the notices of expiry. Its packages may import
// the folders from internal to sandbox in docs/architecture.md, and light packages of later ones.
package notify

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	changes "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/display"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Config names the service's dependencies.
type Config struct {
	Approvals *approvalapi.Service
	// Commit signs an outbox event as the node. A refusal is a *approvalapi.Refusal.
	Commit func(ctx context.Context, tenant nhi.ID, body outbox.Body) (index uint64, err error)
	Dialer *Dialer
	// Log and Leading tell Run which Socket Mode connections this node must keep.
	Log     *ledger.Log
	Leading func() bool
	// Origin is where browsers and providers reach the api listener, or "" if that is unknown.
	Origin string
	// Secret returns the cluster's secret, from which the console derives mailed invitations.
	Secret func() []byte
	// OutlineChange says what a change request does, for its second admin.
	OutlineChange func(*approvalapi.State, *changes.Request) (sentences []string)
	// Weakenings returns what the control record would mark about a request that one admin has confirmed.
	Weakenings func(context.Context, *approvalapi.State, *changes.Request) ([]control.Change, error)
	// Checkpoints supplies the auditors' daily mail.
	Checkpoints CheckpointSource
	// MayReadSettings reports whether the caller of an RPC may see addresses.
	MayReadSettings func(context.Context) bool
	Logger          *slog.Logger
}

// Service sends messages, serves callbacks and implements cretov1.ChannelServiceServer.
type Service struct {
	cretov1.UnsafeChannelServiceServer
	cfg  Config
	http *http.Client

	clicks  taskGroup
	sockets socketSet
	tokens  tokenCache
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, http: cfg.Dialer.httpClient()} }

// Close closes idle connections.
func (s *Service) Close() { s.http.CloseIdleConnections() }

// endpoint is a channel with its decrypted configuration.
type endpoint struct {
	channel.Config
	tenant nhi.ID
	name   string
	setAt  int64 // the time of its channel.set
}

func (e *endpoint) secrets() redact.Secrets {
	s := e.Secrets
	return slices.Concat(redact.Secrets{s.Password, s.BotToken, s.SigningSecret, s.ClientSecret, s.AppToken}, redact.InURL(s.WebhookURL), redact.InURL(e.Settings.URL))
}

func openEndpoint(state *approvalapi.State, c outbox.Channel) (*endpoint, error) {
	e := &endpoint{tenant: state.Tenant().ID, name: c.Name}
	var recordedRelay string
	if leaf, ok := state.Leaf(c.Index); ok {
		e.setAt, recordedRelay = leaf.Time, eventBody[outbox.SetBody](leaf.Event).Relay
	}
	// The configuration is checked again because the ledger cannot read addenda.
	if json.Unmarshal(state.Addendum(c.Index, c.Config), &e.Config) != nil || e.Check(c.Type) != nil || recordedRelay != "" && recordedRelay != e.Settings.SMTP {
		return nil, errors.New("the channel's configuration was erased or is invalid; add the channel again")
	}
	return e, nil
}

func permanent(err error) error { return &outbox.SendError{Err: err, Permanent: true} }

// httpTimeout is how long Slack, Teams and webhooks have to answer.
const httpTimeout = 30 * time.Second

// SendTimeout bounds one attempt on a channel. E-mail times each command, and a server may take
// minutes to confirm a message.
func SendTimeout(c outbox.Channel) time.Duration {
	if c.Type == channel.Email {
		return 15 * time.Minute
	}
	return httpTimeout
}

// Send makes one delivery attempt. It is the outbox worker's Send.
func (s *Service) Send(ctx context.Context, d *outbox.Delivery) (report outbox.Report, err error) {
	var e *endpoint
	var n *notice
	var unusable error
	if onlyByMail(d.Message.Topic) && d.Channel.Type != channel.Email { // its channel has changed type
		return outbox.Report{Skipped: true}, nil
	}
	// The take has just been applied on this node, so its state is current.
	err = s.cfg.Approvals.Read(ctx, d.Tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *approvalapi.State) error {
		if e, unusable = openEndpoint(state, d.Channel); unusable == nil {
			n, unusable = readNotice(state, d)
		}
		if unusable != nil || d.Channel.Type != channel.Email {
			return nil
		}
		if fixed := len(e.Settings.To) > 0; d.Message.Topic == topicControl {
			unusable = n.describeControl(state, e)
		} else if d.Message.Topic == topicEscapes {
			unusable = n.describeEscapes(state, e)
		} else if d.Message.Topic == topicChange {
			n.describeChange(state, e, &s.cfg)
			s.addWeakenings(ctx, state, n)
		} else if d.Message.Topic == topicTools {
			unusable = n.describeTools(state, e)
		} else if d.Message.Topic == topicPrices {
			unusable = n.describePrices(state, e, s.pageURL(d.Tenant, "/prices"))
		} else if d.Message.Topic == topicBlocked {
			unusable = n.describeBlocked(state, e, s.pageURL(d.Tenant, "/overview"))
		} else if d.Message.Topic == topicInvitation {
			unusable = n.describeInvitation(state, &s.cfg)
		} else if n.threshold != nil {
			n.people = n.thresholdRecipients(state, fixed)
		} else if n.expiring != nil && !fixed {
			n.people = reachable(state, state.PeopleWith(roles.TenantAdmin, roles.Registrar))
		}
		n.people = slices.DeleteFunc(n.people, func(p person) bool { return slices.Contains(d.Message.Reached, p.id) })
		return nil
	})
	if err == nil && unusable == nil && d.Message.Topic == topicCheckpoint {
		err = n.describeCheckpoint(ctx, s.cfg.Checkpoints) // it can wait, so it must not hold the state
	}
	switch {
	case err != nil:
		return report, err
	case unusable != nil:
		return report, permanent(unusable)
	case d.Channel.Type == channel.Webhook:
		err = s.sendWebhook(ctx, e, n)
	case d.Channel.Type == channel.Slack:
		report, err = s.sendSlack(ctx, e, n)
	case d.Channel.Type == channel.Teams:
		report, err = s.sendTeams(ctx, e, n)
	default:
		report, err = s.sendEmail(ctx, e, n)
	}
	return report, sendError(err, e, n)
}

// onlyByMail reports whether a topic is for e-mail channels alone.
func onlyByMail(topic string) bool {
	if topic == topicCheckpoint {
		return true
	}
	return slices.Contains([]string{topicControl, topicEscapes, topicTools, topicChange, topicPrices, topicBlocked, topicInvitation}, topic)
}

// pageURL returns the address of a tenant's page in the console, or only its path if the origin is unknown.
func (s *Service) pageURL(tenant nhi.ID, page string) string {
	return s.cfg.Origin + "/console/t/" + tenant.String() + page
}

// sendError classifies an error for the tenant's log. It removes the channel's secrets, which SMTP and
// Slack's successful responses can echo, and e-mail addresses.
func sendError(err error, e *endpoint, n *notice) error {
	if err == nil {
		return nil
	}
	out := outbox.SendError{Permanent: errors.Is(err, errForbiddenAddress)}
	if classified, ok := errors.AsType[*outbox.SendError](err); ok {
		out = *classified
	}
	private := append(e.secrets(), n.secret)
	for _, r := range e.recipients(n) {
		private = append(private, r.address)
	}
	text := private.Text(err.Error())
	out.Err = errors.New(display.Line(text))
	if _, worded := errors.AsType[timeoutError](err); worded {
		out.Err = timeoutError(display.Line(text))
	} else if errors.Is(err, context.DeadlineExceeded) {
		out.Err = errors.New("no answer within " + SendTimeout(n.Channel).String())
	}
	return &out
}

// ListChannels returns a tenant's channels without their secrets.
func (s *Service) ListChannels(ctx context.Context, req *cretov1.ListChannelsRequest) (*cretov1.ListChannelsResponse, error) {
	tenant, resp := nhi.ID(req.GetTenant()), new(cretov1.ListChannelsResponse)
	return resp, s.cfg.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		resp.Read = state.Info
		for _, c := range outbox.Channels(state.View) {
			status := outbox.GetStatus(state.View, c.Name)
			var configured int64
			if leaf, ok := state.Leaf(c.Index); ok {
				configured = leaf.Time
			}
			out := &cretov1.Channel{
				Name: c.Name, Type: c.Type, Index: c.Index, Backlog: status.Backlog, Dropped: status.Dropped, LastDeliveryNs: status.LastDelivery,
				LastFailureNs: status.LastFailure, LastError: lastError(c.Name, status, time.Now()), TestIndex: status.Test,
				TestError: status.TestError, Status: channelStatus(c, status, configured, time.Now()),
			}
			if c.ConnectionError != "" {
				out.LastError, out.LastFailureNs = c.ConnectionError, c.ConnectionFailed
			}
			resp.Channels = append(resp.Channels, out)
			e, err := openEndpoint(state, c)
			if err != nil {
				out.LastError, out.Status = err.Error(), channel.StatusFailing
				continue
			}
			if c.Type == channel.Webhook || c.Type == channel.Slack && !e.Settings.SocketMode {
				out.CallbackUrl = s.cfg.Origin + channel.CallbackPath(c.Type, tenant, c.Name)
			}
			if c.Type == channel.Webhook {
				out.PublicKey = e.WebhookPublicKey()
			}
			if s.cfg.MayReadSettings(ctx) {
				settings, err := json.Marshal(e.Settings)
				if err != nil {
					return err
				}
				out.Settings = string(settings)
			}
		}
		return nil
	})
}
