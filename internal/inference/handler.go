package inference

import (
	"bytes"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/inference/telemetry"
	"github.com/creto-systems/creto/internal/inference/wire"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	// bodiesInMemory limits the bodies of running requests, in multiples of max_request_bytes.
	bodiesInMemory  = 16
	minBodiesMemory = 64 << 20
)

// exchange is one request of a caller. It can lead to several attempts.
type exchange struct {
	w        http.ResponseWriter
	r        *http.Request
	api      wire.API
	start    time.Time
	deadline time.Time // for waiting on a budget
	caller   *caller
	class    kind.DataClass
	body     []byte
	request  *wire.Request
	salt     [16]byte
	attempts int
}

// failure is why an attempt gave the caller no response.
type failure struct {
	*wire.Error
	// forward, if set, sends the provider's own error response in place of Error.
	forward func()
	// final means that no other deployment is tried.
	final bool
}

// ServeHTTP serves the provider APIs.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.requests.Add(1)
	defer g.requests.Add(-1)
	x := &exchange{w: w, r: r, api: wire.Chat, start: time.Now()}
	if r.Header.Get("Anthropic-Version") != "" {
		x.api = wire.Messages // for the format of errors and the model list
	}
	f := g.dispatch(x)
	switch {
	case f == nil:
		return
	case f.forward != nil:
		f.forward()
	default:
		f.Write(w, x.api)
	}
	if x.attempts == 0 {
		c := x.observation()
		c.Status, c.Outcome, c.End = f.Status, f.Code, time.Now()
		g.telemetry.Observe(c)
	}
}

func (x *exchange) observation() *telemetry.Call {
	c := &telemetry.Call{API: x.api, Start: x.start, Header: x.r.Header}
	if x.caller != nil {
		c.Agent = x.caller.agent.String()
	}
	if x.request != nil {
		c.Alias, c.Stream = x.request.Model, x.request.Stream
	}
	return c
}

func (g *Gateway) dispatch(x *exchange) *failure {
	switch route := x.r.Method + " " + x.r.URL.Path; route {
	case "GET /healthz":
		return nil
	case "GET /v1/models":
		if _, e := g.authenticate(x.r, true); e != nil {
			return &failure{Error: e}
		}
		_ = g.refreshBook(x.r.Context(), time.Now().Add(-time.Second)) // the cached book will do
		wire.WriteModels(x.w, x.api.Anthropic(), g.router.models(g.books.current.Load()))
		return nil
	default:
		for _, api := range servedAPIs {
			if route == "POST /v1"+api.Path() {
				x.api = api
				return g.serveCall(x)
			}
		}
	}
	return &failure{Error: permanent(http.StatusNotFound, "not_found",
		"The gateway serves GET /v1/models and POST /v1/chat/completions, /v1/responses, /v1/embeddings, /v1/messages and /v1/messages/count_tokens. "+
			"The base URL ends in /v1 for OpenAI clients, but not for Anthropic clients.")}
}

func (g *Gateway) serveCall(x *exchange) *failure {
	var e *wire.Error
	if x.caller, e = g.authenticate(x.r, false); e != nil {
		return &failure{Error: e}
	}
	size := x.r.ContentLength
	if size < 0 {
		size = g.config.MaxRequestBytes
	}
	if size > g.config.MaxRequestBytes {
		return &failure{Error: g.tooLarge()}
	}
	defer func() { g.bodyBytes.Add(-size) }()
	if g.bodyBytes.Add(size) > max(bodiesInMemory*g.config.MaxRequestBytes, minBodiesMemory) {
		return &failure{Error: temporary(http.StatusTooManyRequests, "rate_limited", "The gateway is busy with large requests. Try again.")}
	}
	if e = g.readRequest(x); e != nil {
		return &failure{Error: e}
	}
	g.bodyBytes.Add(int64(len(x.body)) - size)
	size = int64(len(x.body))

	if pause := x.caller.pause(); pause > g.config.Wait || pause > 0 && !sleep(x.r.Context(), pause) {
		e = temporary(http.StatusTooManyRequests, "rate_limited", "Too many calls with this API key were refused. Try again later.")
		e.RetryAfter = pause
		return &failure{Error: e}
	}
	x.deadline = time.Now().Add(g.config.Wait)
	rand.Read(x.salt[:]) // never fails
	return g.route(x)
}

func (g *Gateway) tooLarge() *wire.Error {
	return permanent(http.StatusRequestEntityTooLarge, "request_too_large", "The request is larger than %d bytes.", g.config.MaxRequestBytes)
}

// readRequest fills in the data class, body and parsed request.
func (g *Gateway) readRequest(x *exchange) *wire.Error {
	x.class = x.caller.class
	for _, name := range x.r.Header.Values("Creto-Data-Class") {
		class, err := kind.ParseDataClass(name)
		if err != nil {
			return permanent(http.StatusBadRequest, "invalid_request", "Creto-Data-Class: %v.", err)
		}
		x.class = max(x.class, class)
	}
	if encoding := x.r.Header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return permanent(http.StatusBadRequest, "invalid_request", "Compressed requests are not supported.")
	}
	body := bytes.NewBuffer(make([]byte, 0, max(x.r.ContentLength, 0)+bytes.MinRead))
	_, err := body.ReadFrom(http.MaxBytesReader(x.w, x.r.Body, g.config.MaxRequestBytes))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return g.tooLarge()
	} else if err != nil {
		return permanent(http.StatusBadRequest, "invalid_request", "The request body is incomplete.")
	}
	x.body = body.Bytes()
	x.request, err = wire.Parse(x.api, x.body)
	return asAPIError(err)
}

// asAPIError returns nil for nil.
func asAPIError(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok || err == nil {
		return e
	}
	return permanent(http.StatusBadRequest, "invalid_request", "The request cannot be read.")
}

// route tries the request's targets until one gives the caller a response.
func (g *Gateway) route(x *exchange) *failure {
	targets := g.router.targets(x.api, x.request.Model, func(t target) bool { return x.caller.recentlyDenied(denial{t, x.class}) })
	if len(targets) == 0 {
		e := permanent(http.StatusNotFound, "model_not_found", "No deployment serves model %.128q for this API. See /v1/models.", x.request.Model)
		e.Param = "model"
		return &failure{Error: e}
	}
	var reported *failure
	for _, t := range targets {
		f := g.attempt(x, t)
		if f == nil || f.final || x.r.Context().Err() != nil {
			return f
		}
		// That a fallback was not eligible says less than why an eligible target failed.
		if reported == nil || !ineligible[f.Code] {
			reported = f
		}
	}
	return reported
}

var ineligible = map[string]bool{"policy_denied": true, "model_not_priced": true, "unbounded_request": true, "no_deployment": true, "not_found": true}
