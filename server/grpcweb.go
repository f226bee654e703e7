package server

import (
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/grpcweb"
	messagekind "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/budgetapi"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// serviceHeaders are the headers of HTTP requests that services read as metadata.
var serviceHeaders = []string{budgetapi.ExecutionHeader, messagekind.SkipHeader, backupwait.Header}

// mountGRPCWeb adds the routes that the proto files describe, and the OpenAPI document does not.
func mountGRPCWeb(mux *http.ServeMux, h http.Handler) { mux.Handle("POST "+grpcweb.Prefix+"/", h) }

// newGRPCWeb serves the methods about a tenant, and the trust file. Those about the cluster stay on
// the gRPC listener, even if they need no certificate, like Join.
func newGRPCWeb(conn *grpc.ClientConn) http.Handler {
	allow := func(method string) error {
		if r, known := methods[method]; !known {
			return status.Errorf(codes.Unimplemented, "unknown method %.200q", method)
		} else if r.on == onCluster && method != cretov1.LedgerService_GetTrust_FullMethodName {
			return status.Errorf(codes.PermissionDenied, "%s is not served at a URL; use a node's gRPC address, HOST:PORT", method)
		}
		return nil
	}
	headers := append([]string{"authorization", noReceiptHeader}, serviceHeaders...)
	return &grpcweb.Handler{Conn: conn, Allow: allow, Headers: headers, Trailers: []string{backupwait.Header}, MaxRequest: maxMessage}
}
