package launch

import (
	"errors"
	"net/http"
)

var errSupervised = errors.New("the agent is supervised")

// ReadSupervision interprets a gateway's response. A response from a proxy in between can state nothing.
func ReadSupervision(resp *http.Response) (supervised, stated bool) {
	header := resp.Header.Get("Creto-Supervised")
	return header != "" && header != "false", header != ""
}

// ReadOwnLogin reports whether a gateway's response says that programs keep their own logins by default.
func ReadOwnLogin(resp *http.Response) bool { return resp.Header.Get("Creto-Own-Login") == "true" }

// RequireUnsupervised makes the proxy withhold every response that the gateway marks as a supervised
// agent's. A program without the hook then gets no tool calls from a model.
func (p *Proxy) RequireUnsupervised() { p.unsupervisedOnly.Store(true) }

func (p *Proxy) checkSupervision(resp *http.Response) error {
	if supervised, _ := ReadSupervision(resp); supervised && p.unsupervisedOnly.Load() {
		p.hookMissing.Store(true)
		return errSupervised
	}
	return nil
}
