package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/outage"
	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/telemetry"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const (
	maxResponse      = 256 << 20
	maxErrorResponse = 64 << 10
	writeTimeout     = 30 * time.Second // after it, a caller that does not read counts as gone
)

// refusesEveryTarget has the codes of the refusals that another deployment would get too.
var refusesEveryTarget = map[string]bool{"ledger_unavailable": true, "invalid_api_key": true, "kill_switch": true, "tool_call_unchecked": true}

// attempt is one reserved request to one target.
type attempt struct {
	*exchange
	g       *Gateway
	target  target
	grant   *grant
	limiter *outage.Limiter // nil for a token count, which leaves no hold
	ids     sealedIDs
	keys    []string // of the credential that the request was sent with
	// counted is the reservation with the provider's count of the prompt; see checkLargeCall.
	counted *kind.CallReserveBody
	// servedBy is the model that the response's headers name.
	servedBy   string
	settlement kind.CallSettleBody
	observed   *telemetry.Call
	answered   func() // see announceSettlement
	posted     bool   // the provider may have the request
}

// attempt reserves, sends and settles a request. It returns nil if the caller has its response.
func (g *Gateway) attempt(x *exchange, t target) *failure {
	a := &attempt{exchange: x, g: g, target: t, ids: sealedIDs{g.idKey, x.caller.Agent, t.Name}, observed: x.observation()}
	a.observed.Start = time.Now()
	defer func(parsed *wire.Request) { x.request = parsed }(x.request) // a header's tier applies to this target only
	x.screened = nil
	if f := t.requireBedrockGuardrail(x); f != nil {
		return f
	}
	if refused := g.applyChoices(x, t); refused != nil {
		return &failure{Error: refused}
	}
	model := t.upstreamModel()
	if err := x.request.CheckEncode(model, x.limitsOn(t), a.ids); err != nil { // before it costs a reservation
		return &failure{Error: asAPIError(err)}
	}
	cred, refused := g.credential(x.r.Context(), t.deployment)
	if refused != nil {
		return &failure{Error: refused}
	}
	releaseCheck, f := g.admitCheck(x, t) // before the reservation, which can need a check for a token count
	if f != nil {
		return f
	}
	defer releaseCheck()
	if !x.api.Counts() {
		a.limiter = &outage.Limiter{Env: a, Failures: &g.failures, Services: &t.services, Agent: x.caller.Agent, Service: serviceOf(x, t), Body: x.body}
	}
	if a.grant, refused = g.reserve(x.r.Context(), x, t, a.limiter); refused != nil {
		return &failure{Error: refused, final: refusesEveryTarget[refused.Code]}
	}
	x.attempts++
	x.callID = a.grant.id
	a.observed.Reserve = time.Since(a.observed.Start)
	a.settlement = kind.CallSettleBody{Call: a.grant.id, Reserved: a.grant.reserved}
	a.setCallHeaders()
	a.observed.Unknown = a.grant.unknown
	if f := a.applyGuardrail(x.r.Context()); f != nil {
		return f
	}
	releaseCheck()
	body, err := x.request.EncodeIn(x.buffers.get, model, a.grant.limits, a.ids)
	if err != nil {
		return a.notSent(asAPIError(err), "the request cannot be encoded")
	}
	if refused = a.checkLargeCall(x.r.Context()); refused != nil {
		return a.notSent(refused, "the provider is failing")
	}
	if t.Credentials != "" { // the credential can expire during a wait for the budget
		if cred, refused = g.credential(x.r.Context(), t.deployment); refused != nil {
			return a.notSent(refused, "the gateway has no credentials")
		}
	}

	// The provider bills a call even if the caller leaves, so by default only a free call ends with it.
	ctx, cancel := context.WithTimeout(g.upstream, t.Timeout)
	defer cancel()
	a.limiter.Sending(a.grant.id)
	left := make(chan struct{})
	stop := context.AfterFunc(x.r.Context(), func() {
		defer close(left)
		a.limiter.CallerLeft()
		if a.grant.free || t.CancelOnDisconnect {
			cancel()
		}
	})
	defer func() {
		if !stop() {
			<-left // the limiter reads the body, which is about to be freed
		}
	}()
	return a.send(ctx, cred, body)
}

// setCallHeaders tells the caller about the attempt. If a keep-alive has already sent the headers of an
// earlier attempt, these follow as trailers.
func (a *attempt) setCallHeaders() {
	h, prefix := a.w.Header(), ""
	if a.stream.hasStarted() {
		prefix = http.TrailerPrefix
	}
	h.Set(prefix+"Creto-Call-Id", strconv.FormatUint(a.grant.id, 10))
	h.Set(prefix+"Creto-Deployment", a.target.Name)
	h.Set("Creto-Salt", hex.EncodeToString(a.salt[:]))
	setLimit := func(name string, limit uint64) {
		h.Del(prefix + name) // of an earlier attempt
		if limit > 0 {
			h.Set(prefix+name, strconv.FormatUint(limit, 10))
		}
	}
	setLimit("Creto-Output-Limit", a.grant.lowered)
	setLimit("Creto-Search-Limit", a.request.SearchLimit(a.grant.limits))
}

// notSent settles a reserved attempt that ends before send.
func (a *attempt) notSent(e *wire.Error, reason string) *failure {
	a.observed.Status, a.settlement.Prompt = e.Status, a.promptDigest()
	a.settleUnknown(false, "not sent: "+reason)
	return &failure{Error: e}
}

func serviceOf(x *exchange, t target) outage.Service {
	if x.api.CloudEmbeddings() { // their family generates text
		return outage.Service{Model: t.model, API: x.api}
	}
	return outage.Service{Model: t.model, API: x.api.Family(), Stream: x.request.Stream}
}

// paused returns the error for a call that is not sent because of an outage.
func (t target) paused(wait time.Duration, why string) *wire.Error {
	e := temporary(http.StatusServiceUnavailable, "deployment_paused", "Model %q on deployment %q is paused. %s. This request holds nothing. Try again in %s.",
		t.model, t.Name, why, (wait + time.Second - 1).Truncate(time.Second))
	e.RetryAfter = min(wait, outage.MaxRetryAfter)
	return e
}

// providerFailed records a call that the deployment, not the caller, left unresolved.
func (a *attempt) providerFailed() {
	if a.counted != nil {
		a.settlement.HoldCost, a.settlement.HoldBounds = a.counted.MaxCost, a.counted.Bounds
	}
	if !a.api.Counts() && !a.grant.free {
		a.limiter.Failed(time.Now())
	}
}

// awaitHeaders posts the request. A keep-alive during that wait fixes the caller's status at 200.
func (a *attempt) awaitHeaders(ctx context.Context, cred cloudauth.Credential, body []byte) (_ *http.Response, connected bool, _ error) {
	if a.stream != nil {
		a.stream.startKeepAlives()
		defer a.stream.stopKeepAlives()
	}
	return a.target.post(ctx, a.exchange, a.api, cred, body)
}

func (a *attempt) send(ctx context.Context, cred cloudauth.Credential, body []byte) *failure {
	a.target.disabled.Delete(a.target.model) // the ledger has accepted a reservation
	resp, connected, err := a.awaitHeaders(ctx, cred, body)
	a.posted, a.keys = connected, cred.Secrets()
	if a.settlement.Prompt = a.promptDigest(); err != nil {
		return a.broken(ctx, err, connected)
	}
	defer resp.Body.Close()
	a.observed.FirstByte, a.observed.Status = time.Now(), resp.StatusCode
	if id := a.target.loggedID(a.api, resp); id != "" {
		a.settlement.RequestID = id
		if resp.ContentLength < 0 && resp.StatusCode/100 == 2 { // the body can take long
			a.noteProgress("", nil, false)
		}
	}
	if model := resp.Header.Get("Openai-Model"); namePattern.MatchString(model) {
		a.servedBy = model
	}
	switch {
	case resp.StatusCode/100 != 2:
		return a.rejected(resp)
	case isStream(a.request, resp):
		return a.relayStream(ctx, resp)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	if len(text) > maxResponse {
		err = errors.New("the response is larger than 256 MiB")
	}
	if err != nil {
		return a.broken(ctx, err, true)
	}
	out, result := a.request.ReadResponse(a.target.responseSource(resp), text, a.ids)
	a.reportResult(result)
	out = a.route.WrapResponse(resp, a.withoutSecrets(resp, out, result.Call != nil))
	a.settlement.Response, a.interrupted = a.digest(out), a.r.Context().Err() != nil
	a.settleResult(ctx, result)
	if result.ProviderFault != "" && a.hasFallback {
		return a.failedEarly(func() { a.respond(resp, out) })
	}
	a.respond(resp, out)
	return nil
}

// isStream is false if a server ignores the request for a stream.
func isStream(request *wire.Request, resp *http.Response) bool {
	return request.Stream && !strings.HasPrefix(resp.Header.Get("Content-Type"), "application/json")
}

// broken settles an attempt that got no complete response.
func (a *attempt) broken(ctx context.Context, err error, connected bool) *failure {
	e, reason := a.upstreamError(ctx, err)
	if !connected {
		e.Message = fmt.Sprintf("The gateway cannot connect to deployment %q: %s.", a.target.Name, networkCause(err))
		reason = "not sent: no connection to the provider"
	}
	a.observed.Status = e.Status
	if connected && !canceled(ctx) {
		a.providerFailed()
	}
	a.settleUnknown(connected, reason)
	return &failure{Error: e}
}

// canceled reports whether the caller or the gateway ended a call.
func canceled(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// upstreamError describes a failed connection or read to the caller and, in reason, to the ledger.
func (a *attempt) upstreamError(ctx context.Context, err error) (e *wire.Error, reason string) {
	e = temporary(http.StatusBadGateway, "upstream_error", "The response of deployment %q broke off.", a.target.Name)
	switch {
	case a.g.upstream.Err() != nil:
		e.Message = "The gateway was restarted or stopped before the call finished. The provider did not fail."
		return e, "the gateway stopped during the call"
	case canceled(ctx):
		return e, "the call was canceled"
	case ctx.Err() != nil:
		e, reason = temporary(http.StatusGatewayTimeout, "upstream_timeout", "Deployment %q did not finish within %s.", a.target.Name, a.target.Timeout), "the provider timed out"
	default:
		reason = "the provider's response broke off"
	}
	err = redact.Malformed(cmp.Or(err, io.ErrUnexpectedEOF))
	a.target.reportFailure(networkCause(err), false)
	a.g.log.Warn("provider call failed", "call", a.grant.id, "deployment", a.target.Name, "cause", networkCause(err), "err", err)
	return e, reason
}

// rejected settles an attempt with an error status.
func (a *attempt) rejected(resp *http.Response) *failure {
	status := resp.StatusCode
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorResponse)) // part of a body is in no API's format
	switch reason := fmt.Sprintf("the provider answered with status %d", status); {
	case a.target.unbilled(status):
		a.settleUnknown(false, reason)
	case status == http.StatusBadRequest && a.target.onAzure():
		a.settleAzureRejection(text, reason)
	case a.target.UnbilledErrors && (wire.OwnError(status, text) || a.api.Family() == wire.Converse && wire.OwnAWSError(status, resp.Header, text)):
		a.settleUnknown(false, reason+assumedUnbilled)
	default:
		a.providerFailed()
		a.settleUnknown(true, reason)
	}
	f := &failure{Error: permanent(http.StatusBadGateway, "upstream_error", "Deployment %q answered with status %d. Its operator must check its URL, key and credit, and that it serves %s.",
		a.target.Name, status, a.api.Path())}
	misconfigured := status < 400 || status == http.StatusUnauthorized || status == http.StatusPaymentRequired || status == http.StatusForbidden ||
		status == http.StatusBadRequest && platform.RejectsKey(text)
	noSuchPath := status == http.StatusNotFound && !json.Valid(text)
	// Callers see these errors, which say when a limit ends.
	limited := (status == http.StatusBadRequest || status == http.StatusTooManyRequests) && platform.AccountFault(text)
	f.final = !misconfigured && !limited && status < 500 && status != http.StatusNotFound && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests &&
		!(a.target.host().Wraps(a.api) && platform.DeploymentFault(resp))
	switch {
	case f.final, status == http.StatusNotFound: // a caller can cause that by naming any model
		a.target.reportSuccess()
	case limited, status == http.StatusPaymentRequired:
		a.target.reportFailure(fmt.Sprintf("the provider refuses the account, as it does without credit or at a limit (status %d)", status), true)
	case misconfigured && status != http.StatusForbidden: // a 403 can concern only one model
		a.target.reportFailure(fmt.Sprintf("the provider refuses the key or the URL (status %d)", status), true)
	default:
		a.target.reportFailure(fmt.Sprintf("the provider answers with status %d", status), false)
	}
	logAttrs := func() []any {
		attrs := []any{"call", a.grant.id, "deployment", a.target.Name, "status", status, "request_id", a.settlement.RequestID}
		return append(attrs, refusalAttrs(resp.Header, a.body, text)...)
	}
	switch {
	case limited:
		a.g.log.Error("provider refused the gateway", append(logAttrs(), "reason", wire.FaultAccount)...)
	case misconfigured || noSuchPath:
		a.g.log.Error("provider refused the gateway", logAttrs()...)
	case status >= 500 || status == http.StatusTooManyRequests:
		a.g.log.Warn("provider call failed", logAttrs()...)
	}
	if misconfigured || noSuchPath { // the response can quote part of the key
		return f
	}
	text = a.route.WrapResponse(resp, text)
	f.providerStatus = status
	f.forward = func() { a.respond(resp, text) }
	return f
}

// respond sends a whole response with the provider's status.
func (a *attempt) respond(resp *http.Response, body []byte) {
	if a.stream.hasStarted() {
		a.stream.fail(a.lateError(resp.StatusCode, body))
		return
	}
	a.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	a.writeHeader(resp.StatusCode, resp.Header)
	_ = http.NewResponseController(a.w).SetWriteDeadline(time.Now().Add(writeTimeout + time.Duration(len(body)>>20)*time.Second))
	_, _ = a.w.Write(body) // the call is settled whether or not the caller reads it
}

// lateError describes a provider's whole response to a caller whose stream has started.
func (a *attempt) lateError(status int, body []byte) *wire.Error {
	if status/100 == 2 {
		return permanent(http.StatusBadGateway, "upstream_error", "Deployment %q did not answer with a stream. Call it without streaming.", a.target.Name)
	}
	code, message := platform.ReadError(body) // clients act on codes such as context_length_exceeded
	e := permanent(status, cmp.Or(code, "upstream_error"), "Deployment %q answered with status %d: %s",
		a.target.Name, status, cmp.Or(message, "it gave no reason."))
	e.Retry = status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
	return e
}

// writeHeader forwards the status, and the headers of the protocol.
func (x *exchange) writeHeader(status int, provider http.Header) {
	h := x.w.Header()
	copyResponseHeader(h, provider)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no")
	x.w.WriteHeader(status)
}

// hash starts a digest of the request or the response.
func (x *exchange) hash() hash.Hash {
	h := sha256.New()
	h.Write(x.salt[:])
	return h
}

func (x *exchange) digest(body []byte) nhi.Digest {
	h := x.hash()
	h.Write(body)
	return nhi.Digest(h.Sum(nil))
}
