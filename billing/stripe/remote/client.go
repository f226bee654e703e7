package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/meter/kind"
)

// URL is where Stripe's API is.
const URL = "https://api.stripe.com"

// version is that of the API whose shapes are read here.
const version = "2025-03-31.basil"

const (
	callTime   = 30 * time.Second
	maxAnswer  = 4 << 20
	maxPages   = 20 // of a list, 100 items each
	maxWait    = time.Hour
	knownEvent = "An event already exists with identifier" // beginning of an answer that has no code
)

// Client calls the few methods of Stripe's API that are needed. It is safe for concurrent use.
type Client struct {
	url  string
	key  func() (string, error)
	http *http.Client
}

// NewClient returns a Client for the API at a URL; key is asked for the secret key with each call, so that it can be changed.
func NewClient(url string, key func() (string, error)) *Client {
	return &Client{url: strings.TrimSuffix(url, "/"), key: key, http: &http.Client{
		Timeout:       callTime,
		Transport:     outproxy.New(&http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: senders, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute}),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // the key goes nowhere else
	}}
}

// Close ends connections that are not in use.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Error is an answer of Stripe that is no success.
type Error struct {
	Status  int
	Type    string // "invalid_request_error", …; empty if the answer was none of Stripe's
	Message string
	After   time.Duration // that Stripe asks to wait; 0 = it does not say
	Again   bool          // it is the answer that an earlier request with the same Idempotency-Key had, and so will have the next
	Code    string        // "amount_too_small", …; may be empty
}

func (e *Error) Error() string {
	return fmt.Sprintf("stripe answered %d %s: %s", e.Status, e.Type, e.Message)
}

// final says whether the same request will never succeed. A key that is refused is no fault of the request.
func (e *Error) final() bool {
	return e.Again || e.Type == "invalid_request_error" && (e.Status == http.StatusBadRequest || e.Status == http.StatusNotFound)
}

// Final returns why Stripe will never take a request; false if it may yet.
func Final(err error) (reason string, ok bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok || !e.final() {
		return "", false
	}
	return e.Message, true
}

// Record sends a meter event. One that Stripe has already is a success: who sent it first did not hear of it.
func (c *Client) Record(ctx context.Context, identifier string, l *kind.StripeLine) error {
	err := c.call(ctx, http.MethodPost, "/v1/billing/meter_events", url.Values{
		"event_name": {l.Event}, "identifier": {identifier}, "timestamp": {strconv.FormatInt(l.Time, 10)},
		"payload[stripe_customer_id]": {l.Stripe}, "payload[value]": {strconv.FormatInt(l.Value, 10)},
	}, "", new(struct{}))
	if reason, final := Final(err); final && strings.HasPrefix(reason, knownEvent) {
		return nil
	}
	return err
}

// Cancel has Stripe cancel a meter event. once names the request: repeated within a day, it has the same answer.
func (c *Client) Cancel(ctx context.Context, event, identifier, once string) error {
	return c.call(ctx, http.MethodPost, "/v1/billing/meter_event_adjustments", url.Values{
		"event_name": {event}, "type": {"cancel"}, "cancel[identifier]": {identifier},
	}, once, new(struct{}))
}

// Entitlements returns the lookup keys of the features that a customer is entitled to.
func (c *Client) Entitlements(ctx context.Context, customer string) (keys []string, err error) {
	query := url.Values{"customer": {customer}, "limit": {"100"}}
	for range maxPages {
		var page struct {
			Data []struct {
				ID        string `json:"id"`
				LookupKey string `json:"lookup_key"`
			} `json:"data"`
			HasMore bool `json:"has_more"`
		}
		if err := c.call(ctx, http.MethodGet, "/v1/entitlements/active_entitlements", query, "", &page); err != nil {
			return nil, err
		}
		for _, e := range page.Data {
			keys = append(keys, e.LookupKey)
		}
		if !page.HasMore || len(page.Data) == 0 {
			return keys, nil
		}
		query.Set("starting_after", page.Data[len(page.Data)-1].ID)
	}
	return nil, fmt.Errorf("customer %s has more than %d entitlements", customer, maxPages*100)
}

// billingMeter is the configuration of a meter at Stripe.
type billingMeter struct {
	ID          string `json:"id"`
	Event       string `json:"event_name"`
	Window      string `json:"event_time_window"`
	Aggregation struct {
		Formula string `json:"formula"`
	} `json:"default_aggregation"`
	Customer payloadKey `json:"customer_mapping"`
	Value    payloadKey `json:"value_settings"`
}

type payloadKey struct {
	Key string `json:"event_payload_key"`
}

// activeMeters returns the account's active meters by event name.
func (c *Client) activeMeters(ctx context.Context) (map[string]billingMeter, error) {
	meters := make(map[string]billingMeter)
	query := url.Values{"status": {"active"}, "limit": {"100"}}
	for range maxPages {
		var page struct {
			Data    []billingMeter `json:"data"`
			HasMore bool           `json:"has_more"`
		}
		if err := c.call(ctx, http.MethodGet, "/v1/billing/meters", query, "", &page); err != nil {
			return nil, err
		}
		for _, m := range page.Data {
			meters[m.Event] = m
		}
		if !page.HasMore || len(page.Data) == 0 {
			return meters, nil
		}
		query.Set("starting_after", page.Data[len(page.Data)-1].ID)
	}
	return nil, errTooMany
}

// periodStart returns the latest start of a current billing period among a customer's
// subscriptions, in seconds. No invoice is final for usage from then on. It returns 0 if the
// customer has no subscription.
func (c *Client) periodStart(ctx context.Context, customer string) (start int64, err error) {
	var page struct {
		Data []struct {
			Items struct {
				Data []struct {
					Start int64 `json:"current_period_start"`
				} `json:"data"`
				HasMore bool `json:"has_more"`
			} `json:"items"`
		} `json:"data"`
		HasMore bool `json:"has_more"`
	}
	if err := c.call(ctx, http.MethodGet, "/v1/subscriptions", url.Values{"customer": {customer}, "limit": {"100"}}, "", &page); err != nil {
		return 0, err
	}
	for _, s := range page.Data {
		if page.HasMore || s.Items.HasMore {
			return 0, errTooMany
		}
		for _, item := range s.Items.Data {
			start = max(start, item.Start)
		}
	}
	return start, nil
}

var errTooMany = errors.New("stripe's list is too long to read")

// unreadable reports whether a lookup failed for a reason that retrying does not fix, usually a
// key without permission for it.
func unreadable(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return errors.Is(err, errTooMany) || ok && (e.final() || e.Status == http.StatusForbidden || e.Status == http.StatusNotFound)
}

// report is what an event about usage that was not counted says, once it is fetched.
type report struct {
	Data struct {
		Summary string `json:"developer_message_summary"`
		Reason  struct {
			Count uint64 `json:"error_count"`
			Types []struct {
				Code    string `json:"code"`
				Count   uint64 `json:"error_count"`
				Samples []struct {
					Message string `json:"error_message"`
					Request struct {
						Identifier string `json:"identifier"`
					} `json:"request"`
				} `json:"sample_errors"`
			} `json:"error_types"`
		} `json:"reason"`
	} `json:"data"`
}

func (c *Client) report(ctx context.Context, event string) (*report, error) {
	r := new(report)
	return r, c.call(ctx, http.MethodGet, "/v2/core/events/"+url.PathEscape(event), nil, "", r)
}

// call makes one request and decodes its answer.
func (c *Client) call(ctx context.Context, method, path string, form url.Values, once string, answer any) error {
	key, err := c.key()
	if err != nil {
		return err
	}
	target, body := c.url+path, io.Reader(nil)
	if method == http.MethodGet {
		target += "?" + form.Encode()
	} else {
		body = strings.NewReader(form.Encode())
	}
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return fmt.Errorf("call stripe: %w", err)
	}
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set("Stripe-Version", version)
	if body != nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if once != "" {
		req.Header.Set("Idempotency-Key", once)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("call stripe: %w", err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return fmt.Errorf("read answer of stripe: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		return errorOf(resp, b)
	}
	if err := json.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("read answer of stripe: %w", err)
	}
	return nil
}

func errorOf(resp *http.Response, body []byte) error {
	var said struct {
		Error struct {
			Type    string `json:"type"`
			Code    string `json:"code"`
			Message string `json:"message"`
		} `json:"error"`
	}
	e := &Error{Status: resp.StatusCode, Message: http.StatusText(resp.StatusCode), Again: resp.Header.Get("Idempotent-Replayed") == "true"}
	if json.Unmarshal(body, &said) == nil && said.Error.Type != "" {
		e.Type, e.Code, e.Message = said.Error.Type, said.Error.Code, said.Error.Message
	}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s > 0 {
		e.After = min(time.Duration(s)*time.Second, maxWait)
	}
	return e
}
