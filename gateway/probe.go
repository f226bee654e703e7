package gateway

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/outage"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
)

const (
	// Probes overlap, so a slow model can answer one, and a hung one does not delay the recovery.
	probeTimeout = time.Minute
	probeOutput  = 16 // the lowest limit that the Responses API accepts
)

// probeBodies are the requests of probes. Encoding sets the model and the output limit.
var probeBodies = map[wire.API]string{
	wire.Chat:            `{"model":"MODEL","stream":STREAM,"messages":[{"role":"user","content":"Say OK."}]}`,
	wire.Responses:       `{"model":"MODEL","stream":STREAM,"store":false,"input":"Say OK."}`,
	wire.Messages:        `{"model":"MODEL","stream":STREAM,"max_tokens":16,"messages":[{"role":"user","content":"Say OK."}]}`,
	wire.Embeddings:      `{"model":"MODEL","input":"OK"}`,
	wire.Converse:        `{"messages":[{"role":"user","content":[{"text":"Say OK."}]}]}`,
	wire.GenerateContent: `{"contents":[{"role":"user","parts":[{"text":"Say OK."}]}]}`,

	wire.BedrockEmbeddings:  `{"inputText":"OK"}`,
	wire.EmbedContent:       `{"content":{"parts":[{"text":"OK"}]}}`,
	wire.BatchEmbedContents: `{"requests":[{"content":{"parts":[{"text":"OK"}]}}]}`,
	wire.Predict:            `{"instances":[{"content":"OK"}]}`,
}

const cohereProbeBody = `{"texts":["OK"],"input_type":"search_query"}`

// StartProbes takes nothing from the caller's request but its query, for the API version.
func (a *attempt) StartProbes(s outage.Service, h *outage.Health) {
	g, t := a.g, a.target
	query := t.host().Query(a.r.URL.Query(), a.azureClient()).Encode()
	g.background.Go(func() { h.KeepProbing(g.upstream, func() { g.probe(t, s, query, h) }) })
}

// probe sends the gateway's own minimal call and records the result.
func (g *Gateway) probe(t target, s outage.Service, query string, h *outage.Health) {
	sent := time.Now()
	result, cause := g.sendProbe(t, s, query)
	if g.upstream.Err() != nil {
		return
	}
	outcome, log := "answered", g.log.Info
	if cause != "" {
		outcome, log = "failed", g.log.Warn
		h.RecordFailedProbe(sent, cause)
	} else {
		h.RecordAnswer(sent)
	}
	var u usage
	b := g.books.current.Load()
	if result.Call != nil {
		u, _ = b.bill(t, *result.Call) // usage without a price has no known cost
	}
	cost := u.cost
	if result.ID != "" || result.Call != nil { // the provider took the call
		entry, _ := b.entry(t) // the waiting call was priced with it
		g.accounting.RecordProbe(kind.Probe{
			Deployment: t.Name, Provider: entry.Provider, Model: cmp.Or(entry.Model, t.model), RequestID: result.ID, Quantities: u.quantities, Cost: cost, Currency: b.Currency,
		})
	}
	g.telemetry.Probed(t.Name, t.model, outcome, cost, b.Currency)
	log("probe "+outcome, "deployment", t.Name, "model", t.model, "cause", cause,
		"cost", money.Amount(cost), "currency", b.Currency, "request_id", result.ID)
}

// sendProbe returns a cause if the provider is failing. A provider that refuses the probe itself has
// answered, so that it is not paused forever.
func (g *Gateway) sendProbe(t target, s outage.Service, query string) (_ wire.Result, cause string) {
	ids := sealedIDs{g.idKey, g.id, t.Name}
	request, body, err := probeRequest(t, s, ids)
	if err != nil {
		return wire.Result{}, ""
	}
	ctx, cancel := context.WithTimeout(g.upstream, min(probeTimeout, t.Timeout))
	defer cancel()
	cred, refused := g.credential(ctx, t.deployment)
	if refused != nil {
		return wire.Result{}, "the gateway has no credentials"
	}
	x := &exchange{api: s.API, request: request, r: &http.Request{Header: http.Header{}, URL: &url.URL{RawQuery: query}}}
	resp, _, err := t.post(ctx, x, s.API, cred, body)
	if err != nil {
		return wire.Result{}, networkCause(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return wire.Result{}, t.outageCause(resp)
	}
	result := readProbe(request, t.responseSource(resp), resp, ids)
	result.ID = cmp.Or(t.loggedID(s.API, resp), result.ID)
	if !result.Complete || result.Failed {
		return result, "the response broke off"
	}
	return result, ""
}

func probeRequest(t target, s outage.Service, ids wire.IDs) (_ *wire.Request, body []byte, _ error) {
	model, text := t.upstreamModel(), strings.Replace(probeBodies[s.API], "STREAM", fmt.Sprint(s.Stream), 1)
	if s.API == wire.BedrockEmbeddings && strings.Contains(t.model+model, "cohere") {
		text = cohereProbeBody
	}
	request, err := wire.ParseRoute(s.API, wire.Route{Model: model, Stream: s.Stream}, []byte(text))
	if err != nil {
		return nil, nil, err
	}
	body, err = request.Encode(model, wire.Limits{DefaultOutput: probeOutput, LimitField: t.limitField()}, ids)
	return request, body, err
}

// outageCause returns "" for an error response that only refuses the probe.
func (t target) outageCause(resp *http.Response) string {
	status := resp.StatusCode
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorResponse))
	failing := status >= 500 || status == http.StatusRequestTimeout || status == http.StatusFailedDependency
	// Some servers answer 500 to a request that they do not support.
	if !failing || status == http.StatusInternalServerError && t.UnbilledErrors && wire.OwnError(status, body) {
		return ""
	}
	return fmt.Sprintf("status %d", status)
}

func readProbe(request *wire.Request, from wire.Source, resp *http.Response, ids wire.IDs) (result wire.Result) {
	if isStream(request, resp) {
		result, _ = request.RelayStream(from, io.Discard, func() {}, resp.Body, ids)
	} else {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponse)) // part of a body is not complete
		_, result = request.ReadResponse(from, body, ids)
	}
	return result
}
