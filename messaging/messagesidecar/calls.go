package messagesidecar

import (
	"context"
	"encoding/base64"
	"errors"
	"time"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// The JSON names in this file are a contract with the SDKs.

const maxIdempotencyKey = 256

type infoResponse struct {
	Agent          string `json:"agent"`
	Fingerprint    string `json:"fingerprint"`
	Generation     uint64 `json:"generation"`
	Prekeys        int    `json:"prekeys"`
	RequireOneTime bool   `json:"require_one_time"`
	Pending        uint64 `json:"pending"`
	PendingBytes   uint64 `json:"pending_bytes"`
}

func (h *Handler) info(ctx context.Context, _ *struct{}) (*infoResponse, error) {
	i, err := h.c.Mailbox.Init(ctx, mailbox.InitOptions{})
	if err != nil {
		return nil, err
	}
	return &infoResponse{
		Agent: h.c.Agent.String(), Fingerprint: i.Fingerprint, Generation: i.Generation, Prekeys: i.Prekeys,
		RequireOneTime: i.RequireOneTime, Pending: i.Pending, PendingBytes: i.PendingBytes,
	}, nil
}

type sendRequest struct {
	payload
	To             string    `json:"to"`
	ContentType    string    `json:"content_type"`
	ReplyTo        messageID `json:"reply_to"`
	TTLSeconds     *uint32   `json:"ttl_seconds"`
	IdempotencyKey string    `json:"idempotency_key"`
}

type sendResponse struct {
	ID           messageID `json:"id"`
	To           string    `json:"to"`
	TimeNs       int64     `json:"time_ns,string"`
	ChargedBytes int       `json:"charged_bytes"`
	LastResort   bool      `json:"last_resort"`
	Duplicate    bool      `json:"duplicate"`
}

func (r *sendRequest) parse() ([]byte, mailbox.SendOptions, error) {
	o := mailbox.SendOptions{ContentType: r.ContentType, ReplyTo: uint64(r.ReplyTo), IdempotencyKey: r.IdempotencyKey}
	content, err := r.bytes()
	switch {
	case err != nil:
		return nil, o, err
	case r.To == "":
		return nil, o, invalid(`field "to" must be the recipient's name or ID`)
	case len(content) > kind.MaxContent:
		return nil, o, kind.ReasonTooLarge
	case len(r.IdempotencyKey) > maxIdempotencyKey:
		return nil, o, invalid("the idempotency key must have at most %d bytes", maxIdempotencyKey)
	}
	if err := (kind.Plaintext{ContentType: r.ContentType}).Check(); err != nil {
		return nil, o, invalid("%v", err)
	}
	if r.TTLSeconds != nil {
		if o.TTL = time.Duration(*r.TTLSeconds) * time.Second; o.TTL == 0 || o.TTL > kind.MaxTTL {
			return nil, o, kind.ReasonTTL
		}
	}
	return content, o, nil
}

func (h *Handler) send(ctx context.Context, r *sendRequest) (*sendResponse, error) {
	content, options, err := r.parse()
	if err != nil {
		return nil, err
	}
	to, err := h.recipients.resolve(ctx, r.To)
	if err != nil {
		return nil, err
	}
	s, err := h.c.Mailbox.Send(ctx, to, content, options)
	if errors.Is(err, kind.ReasonNoMailbox) {
		h.recipients.forget() // the name may now belong to another agent
	}
	if err != nil {
		return nil, err
	}
	return &sendResponse{
		ID: messageID(s.ID), To: to.String(), TimeNs: s.Time.UnixNano(), ChargedBytes: s.ChargedBytes, LastResort: s.LastResort, Duplicate: s.Duplicate,
	}, nil
}

type receiveRequest struct {
	Limit  *int   `json:"limit"`
	WaitMs uint32 `json:"wait_ms"`
}

type receiveResponse struct {
	Messages []message `json:"messages"`
}

type message struct {
	ID          messageID `json:"id"`
	From        string    `json:"from,omitempty"`
	Link        string    `json:"link,omitempty"`
	TimeNs      int64     `json:"time_ns,string"`
	ContentType string    `json:"content_type,omitempty"`
	ReplyTo     messageID `json:"reply_to,omitzero"`
	LastResort  bool      `json:"last_resort"`
	Content     *string   `json:"content,omitempty"`    // base64; absent if Unreadable is set
	Unreadable  *problem  `json:"unreadable,omitempty"` // in the format of an error response
}

func (h *Handler) receive(ctx context.Context, r *receiveRequest) (*receiveResponse, error) {
	o := mailbox.ReceiveOptions{Wait: time.Duration(r.WaitMs) * time.Millisecond}
	if o.Wait > maxWait {
		return nil, invalid(`field "wait_ms" must be at most %d`, maxWait.Milliseconds())
	}
	if r.Limit != nil {
		if o.Limit = *r.Limit; o.Limit < 1 || o.Limit > kind.MaxAck {
			return nil, invalid(`field "limit" must be between 1 and %d`, kind.MaxAck)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, o.Wait+callTimeout)
	defer cancel()
	go func() {
		select {
		case <-h.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	received, err := h.c.Mailbox.Receive(ctx, o)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) { // or the caller has disconnected
		return nil, newProblem("unavailable", "the sidecar is shutting down")
	}
	if err != nil {
		return nil, err
	}
	messages := make([]message, len(received))
	for i, m := range received {
		messages[i] = h.messageOf(m)
	}
	return &receiveResponse{messages}, nil
}

func (h *Handler) messageOf(m *mailbox.Message) message {
	out := message{
		ID: messageID(m.ID), TimeNs: m.Time.UnixNano(), ContentType: m.ContentType, ReplyTo: messageID(m.ReplyTo), LastResort: m.LastResort,
	}
	if !m.From.IsZero() {
		out.From = m.From.String()
	}
	if !m.Link.IsZero() {
		out.Link = m.Link.String()
	}
	if m.Err != nil {
		out.Unreadable = h.problemOf(m.Err)
	} else {
		out.Content = new(base64.StdEncoding.EncodeToString(m.Content))
	}
	return out
}

type ackRequest struct {
	IDs []messageID `json:"ids"`
}

func (h *Handler) ack(ctx context.Context, r *ackRequest) (struct{}, error) {
	if r.IDs == nil || len(r.IDs) > kind.MaxAck {
		return struct{}{}, invalid(`field "ids" must be a list of at most %d message IDs`, kind.MaxAck)
	}
	ids := make([]uint64, len(r.IDs))
	for i, id := range r.IDs {
		ids[i] = uint64(id)
	}
	return struct{}{}, h.c.Mailbox.Ack(ctx, ids...)
}

type statusRequest struct {
	ID messageID `json:"id"`
}

type statusResponse struct {
	ID           messageID  `json:"id"`
	From         string     `json:"from"`
	To           string     `json:"to"`
	State        kind.State `json:"state"`
	ChargedBytes int        `json:"charged_bytes"`
	TimeNs       int64      `json:"time_ns,string"`
	ExpiresNs    int64      `json:"expires_ns,string"`
}

var errNoID = invalid(`field "id" must be a message ID`)

func (h *Handler) status(ctx context.Context, r *statusRequest) (*statusResponse, error) {
	if r.ID == 0 {
		return nil, errNoID
	}
	s, err := h.c.Mailbox.Status(ctx, uint64(r.ID))
	if err != nil {
		return nil, err
	}
	return &statusResponse{
		ID: r.ID, From: s.From.String(), To: s.To.String(), State: s.State, ChargedBytes: s.ChargedBytes,
		TimeNs: s.Time.UnixNano(), ExpiresNs: s.Expires.UnixNano(),
	}, nil
}

type discloseRequest struct {
	payload
	ID messageID `json:"id"`
}

type discloseResponse struct {
	Disclosure []byte `json:"disclosure"`
}

func (h *Handler) disclose(ctx context.Context, r *discloseRequest) (*discloseResponse, error) {
	if r.ID == 0 {
		return nil, errNoID
	}
	content, err := r.bytes()
	if err != nil {
		return nil, err
	}
	file, err := h.c.Mailbox.Disclose(ctx, uint64(r.ID), content)
	return &discloseResponse{file}, err
}
