// Package slack is a mock of the three Web API methods that Creto calls, and of Slack's button callbacks.
package slack

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
	"unicode/utf8"
)

// The mock's workspace and app.
const (
	Team          = "T0MOCK"
	App           = "A0MOCK"
	Conversation  = "C0MOCK"
	BotToken      = "xoxb-mock-token"
	SigningSecret = "mock-signing-secret"
)

// Text is a Block Kit text object.
type Text struct{ Type, Text string }

// Block is a Block Kit block.
type Block struct {
	Type     string
	Text     *Text
	Fields   []Text
	Elements []struct {
		ID         string `json:"action_id"`
		Value, URL string
	}
}

// Message is a posted message. User is set if it is ephemeral.
type Message struct {
	TS, Thread, User, Text string
	Blocks                 []Block
}

// Texts returns the text objects of a message's blocks.
func (m Message) Texts() (texts []Text) {
	for _, b := range m.Blocks {
		if texts = append(texts, b.Fields...); b.Text != nil {
			texts = append(texts, *b.Text)
		}
	}
	return texts
}

// Button returns a button's value.
func (m Message) Button(id string) (value string, ok bool) {
	for _, b := range m.Blocks {
		for _, e := range b.Elements {
			if e.ID == id {
				return e.Value, true
			}
		}
	}
	return "", false
}

// valid checks the documented limits of Block Kit.
func (m Message) valid() bool {
	for _, b := range m.Blocks {
		limit := map[string]int{"header": 150, "section": 3000}[b.Type]
		fits := func(t Text, limit int) bool { return t.Text != "" && utf8.RuneCountInString(t.Text) <= limit }
		if b.Text != nil && !fits(*b.Text, limit) || len(b.Fields) > 10 || slices.ContainsFunc(b.Fields, func(t Text) bool { return !fits(t, 2000) }) {
			return false
		}
	}
	return len(m.Blocks) <= 50
}

// Server is the mock.
type Server struct {
	URL string // base URL of the Web API

	mu       sync.Mutex
	messages []Message
	failures []int
}

// Start serves the mock on loopback until the test ends.
func Start(t testing.TB) *Server {
	s := new(Server)
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.URL = server.URL + "/api/"
	return s
}

// Fail answers the next calls with these statuses. 429 asks for a pause of one second.
func (s *Server) Fail(statuses ...int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = statuses
}

// Messages returns all messages as they are now, oldest first.
func (s *Server) Messages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failures) > 0 {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(s.failures[0])
		s.failures = s.failures[1:]
		return
	}
	ts, problem := s.call(r)
	answer := map[string]any{"ok": true, "channel": Conversation, "ts": ts, "message_ts": ts}
	if problem != "" { // Slack reports errors with the status 200
		answer = map[string]any{"ok": false, "error": problem}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer)
}

func (s *Server) call(r *http.Request) (ts, problem string) {
	m := Message{TS: fmt.Sprintf("1700000000.%06d", len(s.messages)), Thread: r.FormValue("thread_ts"), Text: r.FormValue("text")}
	blocks := r.FormValue("blocks")
	switch {
	case r.FormValue("token") != BotToken && r.Header.Get("Authorization") != "Bearer "+BotToken:
		return "", "invalid_auth"
	case r.FormValue("channel") != Conversation:
		return "", "channel_not_found"
	case blocks != "" && (json.Unmarshal([]byte(blocks), &m.Blocks) != nil || !m.valid()):
		return "", "invalid_blocks"
	case m.Text == "" && blocks == "":
		return "", "no_text"
	}
	switch r.URL.Path {
	case "/api/chat.postEphemeral":
		m.User = r.FormValue("user")
	case "/api/chat.postMessage":
	case "/api/chat.update":
		i := slices.IndexFunc(s.messages, func(m Message) bool { return m.TS == r.FormValue("ts") })
		if i < 0 {
			return "", "message_not_found"
		}
		s.messages[i].Text, s.messages[i].Blocks = m.Text, m.Blocks
		return s.messages[i].TS, ""
	default:
		return "", "unknown_method"
	}
	s.messages = append(s.messages, m)
	return m.TS, ""
}

// Click returns the body of the callback for a click on one of a message's buttons.
func Click(m Message, button, user string) string {
	type object = map[string]any
	value, _ := m.Button(button)
	payload, _ := json.Marshal(object{
		"type": "block_actions", "api_app_id": App, "team": object{"id": Team}, "user": object{"id": user, "team_id": Team},
		"container":  object{"type": "message", "channel_id": Conversation, "message_ts": m.TS},
		"trigger_id": rand.Text(), "actions": []object{{"type": "button", "action_id": button, "value": value}},
	})
	return url.Values{"payload": {string(payload)}}.Encode()
}

// Sign returns the headers of a callback.
func Sign(body string, at time.Time) http.Header {
	timestamp := strconv.FormatInt(at.Unix(), 10)
	mac := hmac.New(sha256.New, []byte(SigningSecret))
	mac.Write([]byte("v0:" + timestamp + ":" + body))
	return http.Header{
		"Content-Type": {"application/x-www-form-urlencoded"}, "X-Slack-Request-Timestamp": {timestamp},
		"X-Slack-Signature": {fmt.Sprintf("v0=%x", mac.Sum(nil))},
	}
}
