package server

import (
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// inferencePrefix is where the api listener serves an [InferenceGateway].
const inferencePrefix = "/inference"

// InferenceGateway is an inference gateway in the node's process.
type InferenceGateway interface {
	http.Handler
	prometheus.Collector
	// Listen returns the in-memory listener for the gateway's gRPC connections.
	Listen() net.Listener
	// ID returns the gateway's service identity in the tenant of Config.Inference.
	ID() nhi.ID
	// Status describes the deployments for the console.
	Status() *models.Status
	// Problem returns why the gateway cannot serve calls, or "". unregistered is true if it has not
	// started only because the ledger does not know its tenant or identity.
	Problem() (cause string, unregistered bool)
	// AddStatus adds what makes calls fail although the gateway works.
	AddStatus(*cretov1.GatewayStatus)
	// SetDiskFull says whether the cluster refuses events for lack of space. An idle gateway cannot tell.
	SetDiskFull(bool)
	// Settle settles the calls that have ended, before the node is drained.
	Settle(context.Context)
	// Done is closed once the gateway has settled its calls and stopped. Server.Run waits for that
	// after its context ends.
	Done() <-chan struct{}
}

// mountInference routes requests to the gateway, which has its own body limits and deadlines.
func mountInference(gateway, next http.Handler) http.Handler {
	gateway = http.StripPrefix(inferencePrefix, gateway)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path+"/", inferencePrefix+"/") {
			next.ServeHTTP(w, r)
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // fails only if the caller is gone
		gateway.ServeHTTP(w, r)
	})
}

// inferenceListener marks the gateway's connections with its identity, in place of a certificate.
// The guard still checks that identity's status and roles on every call.
type inferenceListener struct {
	net.Listener
	s *Server
}

type inferenceConn struct {
	net.Conn
	principal spiffe.Principal
}

func (l inferenceListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &inferenceConn{c, spiffe.Principal{
		TrustDomain: l.s.identity.Genesis.TrustDomain, Tenant: l.s.cfg.Inference.Tenant, Role: spiffe.RoleService, ID: l.s.opt.Inference.ID(),
	}}, nil
}
