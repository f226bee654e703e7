package server

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

func TestTeamsCardLinksToTheConsole(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	c := newChannelTest(t, 1, kind.AssuranceSlack, "teams")
	cards, calls := make(chan string, 8), new(atomic.Int32)
	workflow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 || r.URL.Query().Get("sig") != "signature" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		body, _ := io.ReadAll(r.Body)
		cards <- string(body)
		w.WriteHeader(http.StatusAccepted)
	}))
	defer workflow.Close()
	c.set("teams", channel.Teams, channel.Config{Secrets: channel.Secrets{WebhookURL: workflow.URL + "/invoke?sig=signature"}})
	c.ask()
	c.drain()
	if len(cards) != 1 {
		t.Fatalf("got %d cards, want one", len(cards))
	}
	card := <-cards
	t.Log(card)
	for _, want := range []string{"application/vnd.microsoft.card.adaptive", `"Action.OpenUrl"`, `/console/`, "<at>a0@example.com</at>", `"text":"pay"`} {
		if !strings.Contains(card, want) {
			t.Errorf("got a card without %s", want)
		}
	}
	if strings.Contains(card, "Parameters") || strings.Contains(card, "a2@example.com") {
		t.Error("got a card with the parameters or the second step's approver")
	}
	if failure := c.status("teams").LastError; !strings.Contains(failure, "anyone may trigger it") || strings.Contains(failure, "signature") {
		t.Errorf("got the error %q, want advice without the URL", failure)
	}
}
