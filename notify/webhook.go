package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	webhookTolerance = 5 * time.Minute
	maxReason        = 4096
	// decisionType is never sent, so a notification cannot be reflected as a decision.
	decisionType = "approval.decision"
)

func timestamp(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

// revisionText is empty until the agent comments.
func revisionText(r *request) string { return hex.EncodeToString(r.detail.GetRevision()) }

// webhookBody has IDs and digests, but no names and nothing that an agent wrote. As in the JSON API,
// 64-bit integers are strings.
func webhookBody(n *notice) ([]byte, error) {
	m := &n.Message
	data := map[string]any{"tenant": n.Tenant.String(), "channel": n.Channel.Name}
	if r := n.request; r != nil {
		data["request_id"], data["short_code"], data["agent"] = strconv.FormatUint(r.ID, 10), r.ShortCode, r.Agent.String()
		data["state"], data["outcome"], data["console_url"] = r.State.String(), r.Outcome(), r.detail.GetConsoleUrl()
		data["request_digest"], data["action_digest"] = hex.EncodeToString(r.RequestDigest[:]), hex.EncodeToString(r.ActionDigest[:])
		data["revision"], data["approvers"] = revisionText(r), append([]nhi.ID{}, m.To...)
		if r.pending() {
			data["deadline"] = timestamp(r.Deadline)
		}
		if b := r.Budget; b != nil {
			data["budget"] = object{"account": b.Account.String(), "meter": b.Meter, "period": b.Period, "by": strconv.FormatInt(b.By, 10), "until": timestamp(b.Until)}
		}
		if r.erased() {
			data["arguments_erased"] = true
		}
		if n := r.detail.GetCredentials(); n > 0 {
			data["credentials"] = n
		}
		if cutoff := cmp.Or(r.RestoredTo(), r.AfterRestoreTo); cutoff != 0 {
			data["restored_to"] = timestamp(cutoff)
		}
	}
	if t := n.threshold; t != nil {
		data["account"], data["meter"], data["percent"] = t.Account.String(), t.Meter, t.Percent
		data["period"], data["period_start"] = t.Period.String(), timestamp(t.Start)
		data["used"], data["limit"] = strconv.FormatUint(t.Used, 10), strconv.FormatUint(t.Limit, 10)
	}
	if n.expiring != nil {
		data["groups"] = expiryData(n.expiring)
	}
	return json.Marshal(map[string]any{"type": m.Topic, "timestamp": timestamp(m.Created), "data": data})
}

func signedContent(header http.Header, body []byte) []byte {
	return slices.Concat([]byte(header.Get("Webhook-Id")+"."+header.Get("Webhook-Timestamp")+"."), body)
}

func signV1(key, content []byte) string {
	mac := hmac.New(sha256.New, key)
	mac.Write(content)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func (s *Service) sendWebhook(ctx context.Context, e *endpoint, n *notice) error {
	body, err := webhookBody(n)
	if err != nil {
		return permanent(err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.Settings.URL, bytes.NewReader(body))
	if err != nil {
		return permanent(withoutURL(err))
	}
	h := req.Header
	h.Set("Content-Type", "application/json")
	h.Set("User-Agent", "Creto")
	h.Set("Webhook-Id", "msg_"+hex.EncodeToString(n.Message.ID[:]))
	h.Set("Webhook-Timestamp", strconv.FormatInt(time.Now().Unix(), 10))
	content := signedContent(h, body)
	h.Set("Webhook-Signature", signV1(e.WebhookKey(), content)+" v1a,"+base64.StdEncoding.EncodeToString(ed25519.Sign(e.WebhookPrivateKey(), content)))
	resp, err := s.http.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection can be reused
	return httpFailure(resp)
}

func verifyWebhook(key []byte, header http.Header, body []byte) bool {
	seconds, err := strconv.ParseInt(header.Get("Webhook-Timestamp"), 10, 40)
	if id := header.Get("Webhook-Id"); err != nil || id == "" || strings.Contains(id, ".") || time.Since(time.Unix(seconds, 0)).Abs() > webhookTolerance {
		return false
	}
	want := signV1(key, signedContent(header, body))
	return slices.ContainsFunc(strings.Fields(header.Get("Webhook-Signature")), func(got string) bool { return hmac.Equal([]byte(got), []byte(want)) })
}

// parseDecision returns the vote in a webhook's body, without its action digest and channel.
func parseDecision(body []byte) (*vote, error) {
	var in struct {
		Type      string `json:"type"`
		Timestamp string `json:"timestamp"`
		Data      struct {
			Request  uint64 `json:"request_id,string"`
			Digest   string `json:"request_digest"`
			Revision string `json:"revision"`
			Approver string `json:"approver"`
			Decision string `json:"decision"`
			Reason   string `json:"reason"`
		} `json:"data"`
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if !json.Valid(body) || decoder.Decode(&in) != nil || in.Type != decisionType {
		return nil, &httpError{http.StatusBadRequest, `the body must be {"type": "` + decisionType +
			`", "data": {...}} with the strings request_id, request_digest, approver and decision, and optionally revision and reason`}
	}
	v := &vote{ballot: kind.Ballot{Request: in.Data.Request}, choice: choices[in.Data.Decision], reason: in.Data.Reason}
	human, err := nhi.ParseID(in.Data.Approver)
	v.by = kind.Actor{Human: human, Assurance: kind.AssuranceWebhook}
	var problem string
	switch {
	case err != nil:
		problem = "approver must be a human's ID"
	case v.choice == 0:
		problem = "decision must be approve or deny"
	case len(v.reason) > maxReason:
		problem = fmt.Sprintf("reason is longer than %d bytes", maxReason)
	case in.Data.Digest == "" || !parseDigest(&v.ballot.RequestDigest, in.Data.Digest) || !parseDigest(&v.ballot.Revision, in.Data.Revision):
		problem = "request_digest and revision must be those of the notification"
	default:
		return v, nil
	}
	return nil, &httpError{http.StatusBadRequest, problem}
}

// parseDigest reads hexadecimal text. Empty text is the zero digest.
func parseDigest(into *nhi.Digest, text string) bool {
	b, err := hex.DecodeString(text)
	*into = nhi.Digest{}
	copy(into[:], b)
	return err == nil && (len(b) == 0 || len(b) == len(into))
}

// ServeWebhook receives a decision for the path values "tenant" and "channel".
func (s *Service) ServeWebhook(w http.ResponseWriter, r *http.Request) {
	state, err := s.webhookDecision(w, r)
	code, answer := http.StatusOK, map[string]string{"state": state.String()}
	if err != nil {
		var message string
		code, message = s.explain(err)
		answer = map[string]string{"error": message}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(answer) // fails only if the caller has gone
}

func (s *Service) webhookDecision(w http.ResponseWriter, r *http.Request) (kind.State, error) {
	body, err := readBody(w, r)
	if err != nil {
		return 0, err
	}
	digest := callbackDigest(r.PathValue("channel"), signedContent(r.Header, body))
	var tenant nhi.ID
	var v *vote
	var req *request
	err = s.withEndpoint(r, channel.Webhook, func(state *approvalapi.State, e *endpoint) (err error) {
		if !verifyWebhook(e.WebhookKey(), r.Header, body) {
			return errUnauthorized
		}
		if outbox.SeenCallback(state.View, digest) {
			return errReplayed
		}
		if v, err = parseDecision(body); err != nil {
			return err
		}
		if !slices.Contains(e.Settings.Approvers, v.by.Human) {
			return &httpError{http.StatusForbidden, "the channel does not list this approver"}
		}
		if req, err = readRequest(state, v.ballot.Request); err != nil {
			return errNoRequest
		}
		tenant, v.by.Channel, v.ballot.ActionDigest = e.tenant, e.name, req.ActionDigest
		return nil
	})
	if err != nil {
		return 0, err
	}
	if v.repeats(req) {
		return req.State, nil
	}
	if err := s.recordCallback(r.Context(), tenant, digest); err != nil {
		return 0, err
	}
	return s.cast(r.Context(), tenant, v)
}
