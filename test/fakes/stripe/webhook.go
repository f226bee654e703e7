package stripe

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"time"
)

// emit queues a webhook event about a payment.
func (s *Server) emit(typ string, object any) {
	s.emitted++
	b, _ := json.Marshal(map[string]any{ // plain values cannot fail to encode
		"id": fmt.Sprintf("evt_fake%d", s.emitted), "object": "event", "created": s.now().Unix(), "type": typ, "data": map[string]any{"object": object},
	})
	s.webhooks = append(s.webhooks, b)
}

// TakeWebhooks removes and returns the queued payment events, oldest first.
func (s *Server) TakeWebhooks() [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	events := s.webhooks
	s.webhooks = nil
	return events
}

func (s *Server) setEndpoint(r *http.Request) (int, any) {
	u, err := url.Parse(r.Form.Get("url"))
	if err != nil {
		return invalid("Invalid URL.")
	}
	if ip, err := netip.ParseAddr(u.Hostname()); err != nil || !ip.IsLoopback() {
		return invalid("The fake sends webhooks only to a loopback IP address.")
	}
	s.endpoint = u.String()
	return http.StatusOK, map[string]any{"id": "we_fake", "object": "webhook_endpoint", "url": s.endpoint, "secret": Secret, "status": "enabled"}
}

// Deliver signs the queued events and posts them to the registered endpoint, if there is one. Events
// that it cannot deliver stay queued.
func (s *Server) Deliver(ctx context.Context) error {
	s.mu.Lock()
	endpoint := s.endpoint
	s.mu.Unlock()
	if endpoint == "" {
		return nil
	}
	for events := s.TakeWebhooks(); len(events) > 0; events = events[1:] {
		if err := post(ctx, endpoint, events[0]); err != nil {
			s.mu.Lock()
			s.webhooks = append(s.webhooks, events...)
			s.mu.Unlock()
			return err
		}
	}
	return nil
}

func post(ctx context.Context, endpoint string, event []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(event))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Stripe-Signature", Sign(Secret, time.Now(), event))
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("webhook endpoint answered %s", resp.Status)
	}
	return nil
}
