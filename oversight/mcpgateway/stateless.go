package mcpgateway

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

// From protocol 2026-07-28 on, there is no initialize. Each request names its version and the client's
// capabilities, and repeats some of its fields in headers.
const (
	statelessVersion = "2026-07-28"
	discoverMethod   = "server/discover"
	listenMethod     = "subscriptions/listen"

	methodHeader      = "Mcp-Method"
	nameHeader        = "Mcp-Name"
	paramHeaderPrefix = "Mcp-Param-"

	capabilitiesKey = "io.modelcontextprotocol/clientCapabilities"
	subscriptionKey = "io.modelcontextprotocol/subscriptionId"
	logLevelKey     = "io.modelcontextprotocol/logLevel"

	// discoverTimeout is how long a server has to answer server/discover. Older ones may ignore it.
	discoverTimeout = 20 * time.Second
)

// errNeedsSession is an error that stateless clients do not know, so they fall back to initialize.
var errNeedsSession = &httpError{http.StatusBadRequest, "start a session with initialize, and send its " + sessionHeader + " header"}

// isStateless reports whether a request outside a session uses the stateless protocol.
func isStateless(r *http.Request, req *jsonrpc.Request) bool {
	return req != nil && req.Method != "initialize" && (r.Header.Get(versionHeader) >= statelessVersion || namesVersion(req))
}

func namesVersion(req *jsonrpc.Request) bool {
	return mcpgate.ParseObject(req.Params).Child("_meta")[mcp.MetaKeyProtocolVersion] != nil
}

// checkStateless returns the protocol's error for a request whose headers and body disagree, or that
// has a version or content that the gateway does not pass on.
func checkStateless(header http.Header, req *jsonrpc.Request) *jsonrpc.Error {
	if !mcpgate.Unambiguous(req.Params) {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "the parameters must be a JSON object in valid Unicode that repeats no member's name"}
	}
	params := mcpgate.ParseObject(req.Params)
	version := params.Child("_meta").Text(mcp.MetaKeyProtocolVersion)
	if version == "" {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "_meta needs " + mcp.MetaKeyProtocolVersion}
	}
	want := [][2]string{{versionHeader, version}, {methodHeader, req.Method}}
	if field, ok := map[string]string{"tools/call": "name", "prompts/get": "name", "resources/read": "uri"}[req.Method]; ok {
		want = append(want, [2]string{nameHeader, params.Text(field)})
	}
	for _, w := range want {
		if values := header.Values(w[0]); len(values) != 1 || decodeHeader(values[0]) != w[1] {
			return &jsonrpc.Error{Code: mcp.CodeHeaderMismatch, Message: fmt.Sprintf("the %s header must be %.128q, as in the body", w[0], w[1])}
		}
	}
	// A later version may add ways to run a tool that the gate does not check.
	if version != statelessVersion {
		return &jsonrpc.Error{
			Code: mcp.CodeUnsupportedProtocolVersion, Message: fmt.Sprintf("the gateway does not support protocol version %.32q without a session", version),
			Data: mcpgate.Marshal(mcp.UnsupportedProtocolVersionData{Supported: []string{statelessVersion}, Requested: version}),
		}
	}
	for name, value := range params {
		if !strings.EqualFold(name, "inputResponses") {
			continue
		}
		for _, answer := range mcpgate.ParseObject(value) {
			for field := range mcpgate.ParseObject(answer) {
				if strings.EqualFold(field, "roots") {
					return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "the gateway does not pass on a client's roots"}
				}
			}
		}
	}
	return nil
}

// decodeHeader undoes the encoding of a value that is not plain ASCII.
func decodeHeader(value string) string {
	inner, ok := strings.CutPrefix(value, "=?base64?")
	if decoded, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(inner, "?=")); ok && err == nil {
		return string(decoded)
	}
	return value
}

// paramHeaders returns the headers in which a client repeats a tool's arguments. The server checks them.
func paramHeaders(header http.Header) http.Header {
	params := http.Header{}
	for name, values := range header {
		if strings.HasPrefix(name, paramHeaderPrefix) {
			params[name] = values
		}
	}
	return params
}

// rewrite gives a call IDs that are unique in the session, and removes the client's roots.
func (req *request) rewrite(call *jsonrpc.Request, params mcpgate.Object) {
	req.gateID, _ = jsonrpc.MakeID(float64(req.id)) // a number is a valid ID
	meta := params.Child("_meta")
	if req.wantsLogs = meta[logLevelKey] != nil; req.progress != nil {
		req.clientProgress, req.progress = req.progress, strconv.AppendUint(nil, req.id, 10)
		meta["progressToken"] = req.progress
	}
	if capabilities := meta.Child(capabilitiesKey); capabilities != nil {
		delete(capabilities, "roots")
		meta[capabilitiesKey] = mcpgate.Marshal(capabilities)
	}
	params["_meta"] = mcpgate.Marshal(meta)
	call.ID, call.Params = req.gateID, mcpgate.Marshal(params)
}

// restoreSubscription returns a subscription's notification or result with the client's own ID.
func (req *request) restoreSubscription(o mcpgate.Object) json.RawMessage {
	if meta := o.Child("_meta"); meta[subscriptionKey] != nil {
		meta[subscriptionKey] = mcpgate.Marshal(req.clientID.Raw())
		o["_meta"] = mcpgate.Marshal(meta)
	}
	return mcpgate.Marshal(o)
}

// restore prepares a response for a stateless client, and returns its HTTP status, or 0 for 200.
func (s *session) restore(req *request, resp *jsonrpc.Response) (status int) {
	failure, _ := errors.AsType[*jsonrpc.Error](resp.Error)
	switch {
	case failure != nil && failure.Code <= mcp.CodeHeaderMismatch && failure.Code >= mcp.CodeUnsupportedProtocolVersion:
		return http.StatusBadRequest
	case req.method == discoverMethod:
		return s.restoreDiscovery(req, resp)
	case failure != nil && failure.Code == jsonrpc.CodeMethodNotFound:
		return http.StatusNotFound
	case failure != nil && failure.Code == jsonrpc.CodeInvalidParams:
		return http.StatusBadRequest
	case resp.Error != nil, req.method == "tools/call":
	case req.method == listenMethod:
		resp.Result = req.restoreSubscription(mcpgate.ParseObject(resp.Result))
	default:
		resp.Result = private(mcpgate.ParseObject(resp.Result))
	}
	return 0
}

// private keeps shared caches from storing a result, which depends on the caller's rights.
func private(result mcpgate.Object) json.RawMessage {
	if result["cacheScope"] != nil {
		result["cacheScope"] = mcpgate.Marshal("private")
	}
	return mcpgate.Marshal(result)
}

// restoreDiscovery sends the client to initialize unless the server speaks the stateless protocol.
func (s *session) restoreDiscovery(req *request, resp *jsonrpc.Response) (status int) {
	result := mcpgate.ParseObject(resp.Result)
	var versions []string
	_ = json.Unmarshal(result["supportedVersions"], &versions) // an older server can answer anything
	if slices.Contains(versions, statelessVersion) {
		result["supportedVersions"] = mcpgate.Marshal(slices.DeleteFunc(versions, func(v string) bool { return v > statelessVersion }))
		resp.Result = private(result)
		return 0
	}
	text := "the MCP server does not speak protocol " + statelessVersion + "; " + errNeedsSession.text
	if resp.Error != nil {
		text = discoverMethod + " failed: " + resp.Error.Error()
	}
	*resp = *errorResponse(resp.ID, jsonrpc.CodeInvalidRequest, text)
	if req.id == 1 { // the session has no other use
		s.end()
	}
	return http.StatusBadRequest
}
