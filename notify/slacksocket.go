package notify

import (
	"context"
	"crypto/fips140"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/gorilla/websocket"
	"github.com/slack-go/slack"

	"github.com/creto-systems/creto/internal/loopback"
)

// This file speaks the Socket Mode protocol. slack-go's client is not used because it hides the
// reason of a disconnect, reconnects without a pause or an overlap, and accepts unencrypted URLs.

const (
	socketTimeout = 10 * time.Second // for opening a connection, and for each write
	pingInterval  = 10 * time.Second
	silenceLimit  = 3 * pingInterval
	closeTimeout  = time.Second
)

var (
	errWrongApp   = errors.New("the app-level token belongs to another Slack app; check the app's ID")
	errSocketLost = errors.New("the connection was lost")
	errRefresh    = errors.New("the server asked for a new connection")
)

// slackApp identifies an app. The API's URL is part of it, because a tenant can name a server of
// its own, which can claim to be any app.
type slackApp struct{ api, id string }

// credential opens connections for an app. An app can have several app-level tokens.
type credential struct {
	app   slackApp
	token string
}

func (e *endpoint) credential() credential {
	return credential{slackApp{e.slackAPI(), e.Settings.App}, e.Secrets.AppToken}
}

// envelope is a message from Slack.
type envelope struct {
	Type       string          `json:"type"`
	ID         string          `json:"envelope_id"`
	Payload    json.RawMessage `json:"payload"`
	Reason     string          `json:"reason"` // of a disconnect
	Connection struct {
		App string `json:"app_id"`
	} `json:"connection_info"` // of a hello
}

func parseEnvelope(data []byte) (m envelope) {
	if json.Unmarshal(data, &m) != nil {
		return envelope{}
	}
	return m
}

func disconnectError(reason string) error {
	switch reason {
	case "link_disabled":
		return errors.New("the connection was disabled; turn on Socket Mode in the app's settings")
	case "too_many_websockets":
		return errors.New("the app has too many connections; stop other programs that use it")
	}
	return errRefresh
}

// socket is an open connection of an app.
type socket struct {
	conn  *websocket.Conn
	ended chan error    // receives why the connection must be replaced
	done  chan struct{} // closed when the reader has returned
}

// openSocket returns once Slack has confirmed that the connection belongs to the credential's app.
func (s *Service) openSocket(ctx context.Context, cred credential) (*socket, error) {
	opening, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	conn, err := s.dialSocket(opening, cred)
	if err != nil && opening.Err() != nil {
		return nil, fmt.Errorf("no connection within %s", socketTimeout)
	} else if err != nil {
		return nil, err
	}
	k := &socket{conn: conn, ended: make(chan error, 1), done: make(chan struct{})}
	go k.read(func(payload []byte) bool { return s.acceptSocketClick(ctx, cred.app, payload) })
	return k, nil
}

func (s *Service) dialSocket(ctx context.Context, cred credential) (*websocket.Conn, error) {
	api := slack.New("", slack.OptionAppLevelToken(cred.token), slack.OptionHTTPClient(s.http), slack.OptionAPIURL(cred.app.api))
	_, address, err := api.StartSocketModeContext(ctx)
	if err != nil {
		return nil, slackError(methodOpen, err)
	}
	if !isSocketURL(address) {
		return nil, errors.New("the WebSocket URL does not use wss://")
	}
	var limit *io.LimitedReader // the library does not bound the handshake's response
	keep := func() bool { return false }
	dialer := websocket.Dialer{NetDialContext: func(_ context.Context, network, address string) (net.Conn, error) {
		raw, err := s.cfg.Dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		keep = context.AfterFunc(ctx, func() { _ = raw.Close() })
		limit = &io.LimitedReader{R: raw, N: maxResponse}
		return limitedConn{raw, limit}, nil
	}}
	var conn *websocket.Conn
	var resp *http.Response
	// The handshake hashes a public nonce with SHA-1, which protects nothing (RFC 6455, section 10.8).
	fips140.WithoutEnforcement(func() { conn, resp, err = dialer.DialContext(ctx, address, nil) })
	if errors.Is(err, websocket.ErrBadHandshake) && resp != nil {
		return nil, fmt.Errorf("the WebSocket handshake got the status %d; check that the network allows WebSockets", resp.StatusCode)
	} else if err != nil {
		return nil, fmt.Errorf("cannot open the WebSocket: %w", withoutURL(err))
	}
	conn.SetReadLimit(maxResponse)
	if err = readHello(conn, cred.app); err == nil && keep() {
		limit.N = math.MaxInt64
		return conn, nil
	}
	_ = conn.Close()
	return nil, errors.Join(err, ctx.Err())
}

// isSocketURL allows an unencrypted connection only on loopback, as for the API's URL.
func isSocketURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "wss" || u.Scheme == "ws" && loopback.IsHost(u.Hostname()))
}

func readHello(conn *websocket.Conn, app slackApp) error {
	_, data, err := conn.ReadMessage()
	switch m := parseEnvelope(data); {
	case err != nil:
		return errSocketLost
	case m.Type == "disconnect":
		return disconnectError(m.Reason)
	case m.Type != "hello":
		return errors.New("the WebSocket's first message is not Slack's hello")
	case m.Connection.App != app.id:
		return errWrongApp
	}
	return nil
}

// read acknowledges envelopes until the connection closes. It continues after a disconnect message,
// since Slack can send clicks until the next connection is open. A click that accept refuses is not
// acknowledged, so Slack shows the user an error.
func (k *socket) read(accept func(payload []byte) bool) {
	defer close(k.done)
	defer k.end(errSocketLost)
	alive := func(string) error { return k.conn.SetReadDeadline(time.Now().Add(silenceLimit)) }
	k.conn.SetPongHandler(alive)
	for alive("") == nil {
		_, data, err := k.conn.ReadMessage()
		if err != nil {
			return
		}
		switch m := parseEnvelope(data); {
		case m.Type == "disconnect":
			k.end(disconnectError(m.Reason))
		case m.ID != "" && (m.Type != "interactive" || accept(m.Payload)):
			_ = k.conn.SetWriteDeadline(time.Now().Add(socketTimeout))
			if err := k.conn.WriteJSON(map[string]string{"envelope_id": m.ID}); err != nil && !errors.Is(err, websocket.ErrCloseSent) {
				return
			}
		}
	}
}

func (k *socket) end(reason error) {
	select {
	case k.ended <- reason:
	default:
	}
}

// ping makes Slack answer, so that the reader notices a dead connection.
func (k *socket) ping() {
	_ = k.conn.WriteControl(websocket.PingMessage, nil, time.Now().Add(closeTimeout))
}

// close accepts the clicks that are in flight, and then closes the connection. k can be nil.
func (k *socket) close() {
	if k == nil {
		return
	}
	_ = k.conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), time.Now().Add(closeTimeout))
	select {
	case <-k.done:
	case <-time.After(closeTimeout):
	}
	_ = k.conn.Close()
	<-k.done
}
