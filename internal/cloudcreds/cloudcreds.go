// Package cloudcreds has the rules for fetching cloud credentials that the gateway and the archive
// share.
package cloudcreds

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
)

// Timeout bounds a request to a token service.
const Timeout = 30 * time.Second

// LoadAWS returns the SDK's default configuration and credential chain. Its HTTP client is an
// [awshttp.BuildableClient] that follows [Route].
func LoadAWS(ctx context.Context, options ...func(*config.LoadOptions) error) (aws.Config, error) {
	client := awshttp.NewBuildableClient().WithTimeout(Timeout).WithTransportOptions(func(t *http.Transport) {
		t.Proxy, t.DisableKeepAlives = Route, true
	})
	options = append(options, config.WithAPIOptions([]func(*middleware.Stack) error{func(s *middleware.Stack) error {
		return s.Deserialize.Add(middleware.DeserializeMiddlewareFunc("Outbound", outbound), middleware.After)
	}}))
	return config.LoadDefaultConfig(ctx, append(options, config.WithHTTPClient(client), config.WithLogger(logging.Nop{}))...)
}

// outbound does the work of [outproxy.Transport]. It is a middleware because AWS_CA_BUNDLE works only
// with the SDK's own HTTP client.
func outbound(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
	req := in.Request.(*smithyhttp.Request).Request
	proxy, _ := Route(req) // the transport reports the error
	ctx, explain := outproxy.Watch(ctx, proxy, "https")
	out, metadata, err := next.HandleDeserialize(ctx, in)
	if err != nil {
		return out, metadata, explain(redact.Sent(req).Error(redact.Malformed(err)))
	}
	if resp, ok := out.RawResponse.(*smithyhttp.Response); ok {
		redact.Response(req, resp.Response)
	}
	return out, metadata, nil
}

// NoAWSCredentials reports whether err comes from a machine without credentials, where the chain
// ends by looking for the instance's role.
func NoAWSCredentials(err error) bool { return strings.Contains(err.Error(), "no EC2 IMDS role found") }

// ErrClearText is the error of [Route].
var ErrClearText = errors.New("refusing to exchange credentials over http; use https")

// awsLocalServices has the IPv6 addresses of EC2's metadata service and the EKS Pod Identity agent.
var awsLocalServices = netip.MustParsePrefix("fd00:ec2::/64")

// Route is a transport's Proxy function. Besides choosing the proxy, it refuses plain HTTP except to
// this machine and its metadata service, which offers nothing else.
func Route(req *http.Request) (*url.URL, error) {
	host := req.URL.Hostname()
	addr, _ := netip.ParseAddr(host) // the zero address is in no range
	switch {
	case host == "localhost" || host == "metadata.google.internal" || addr.IsLoopback() || addr.IsLinkLocalUnicast() || awsLocalServices.Contains(addr):
		return nil, nil
	case req.URL.Scheme != "https":
		return nil, ErrClearText
	}
	return http.ProxyFromEnvironment(req)
}

var secretPattern = regexp.MustCompile(`eyJ[\w-]+\.[\w.-]+|(?i:"\w*(token|secret\w*|private_key|assertion)\\?"\s*:\s*\\?"[^"]*"?)`)

// Redact removes JWTs and secret JSON fields. The vendors' libraries quote responses, and the output
// of credential programs, in their errors.
func Redact(text string) string { return secretPattern.ReplaceAllString(text, redact.Mark) }
