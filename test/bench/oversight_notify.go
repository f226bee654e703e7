package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/creto-systems/creto/internal/oversight/channel"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/test/cluster"
)

const (
	notifications = 100
	maxDelayMs    = 1000
)

// notificationDelay adds a webhook channel and opens requests one at a time. The delay runs from a
// request's commit time, which precedes replication, until the receiver has its message.
func (b *bench) notificationDelay(ctx context.Context, t *cluster.Tenant, backlog *cluster.Backlog) error {
	type arrival struct {
		request uint64
		at      time.Time
	}
	arrivals := make(chan arrival, notifications)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var message struct {
			Type string
			Data struct {
				Request uint64 `json:"request_id,string"`
			}
		}
		if json.NewDecoder(r.Body).Decode(&message) == nil && message.Type == oversight.TopicRequested {
			select {
			case arrivals <- arrival{message.Data.Request, time.Now()}:
			case <-r.Context().Done():
			}
		}
	}))
	defer receiver.Close()
	config := channel.Config{Settings: channel.Settings{URL: receiver.URL}, Secrets: channel.Secrets{SigningSecret: channel.NewSecret()}}
	if _, err := channel.Set(ctx, t.Authority.Agent, "bench", channel.Webhook, config); err != nil {
		return fmt.Errorf("add a channel: %w", err)
	}
	var delays latencies
	for _, r := range backlog.Requesters[:notifications] { // each has room for one more request
		signed, action, err := r.SignPayment()
		if err != nil {
			return err
		}
		results, err := r.Agent.Send(ctx, signed)
		if err != nil {
			return err
		}
		if err := r.Opened(results[0], action); err != nil {
			return err
		}
		var got arrival
		for timeout := time.After(time.Minute); got.request != results[0].Index; { // delivery is at least once
			select {
			case got = <-arrivals:
			case <-timeout:
				return fmt.Errorf("no notification of request %d within a minute", results[0].Index)
			}
		}
		delays = append(delays, got.at.Sub(results[0].Time))
	}
	more := delays.summary()
	b.add(below(Figure{Name: "commit to notification, p99", Value: more["p99_ms"], Unit: "ms", More: more}, maxDelayMs))
	return nil
}
