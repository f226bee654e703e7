package launch

import (
	"errors"
	"net/http"
)

var errSupervised = errors.New("the agent is supervised")

// ReadSupervision interprets a gateway's successful response to GET /v1/models. A gateway that
// predates supervision states nothing.
func ReadSupervision(resp *http.Response) (supervised, stated bool) {
	header := resp.Header.Get("Creto-Supervised")
	return header != "" && header != "false", header != ""
}

// RequireUnsupervised makes the proxy forward nothing until the gateway confirms that the agent is not
// supervised. A program without the hook then gets no tool calls from a model.
func (p *Proxy) RequireUnsupervised() { p.unconfirmed.Store(true) }

func (p *Proxy) checkedRoundTrip(r *http.Request) (*http.Response, error) {
	if !p.unconfirmed.Load() {
		return p.roundTrip(r)
	}
	probe, err := http.NewRequestWithContext(r.Context(), http.MethodGet, p.modelsURL, nil)
	if err != nil {
		return nil, err
	}
	if version := r.Header.Get("Anthropic-Version"); version != "" {
		probe.Header.Set("Anthropic-Version", version) // selects the format of errors
	}
	resp, err := p.roundTrip(probe)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err // the client shows the failure or retries
	}
	resp.Body.Close()
	if supervised, _ := ReadSupervision(resp); supervised {
		return nil, errSupervised
	}
	p.unconfirmed.Store(false)
	return p.roundTrip(r)
}
