package mcpgateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

// maxRefusalText is the longest body of a refusal that is read.
const maxRefusalText = 4096

// refusedError is the error of a message that the server certainly did not act on.
type refusedError struct {
	reason      string         // for the caller
	cause       error          // for the log; it may be nil
	answer      *jsonrpc.Error // the server's own, if it gave one
	endsSession bool
	status      int   // of the HTTP response, if there was one
	code        int64 // of the JSON-RPC error in it, or 0
}

func (e *refusedError) Error() string {
	if e.cause == nil {
		return e.reason
	}
	return fmt.Sprintf("%s: %v", e.reason, e.cause)
}

// withoutText describes a refusal without the server's words, which can also be in the reason.
func (e *refusedError) withoutText() error {
	switch {
	case e.status == 0:
		return e
	case e.code != 0:
		return fmt.Errorf("the MCP server answered HTTP %d with the JSON-RPC error %d", e.status, e.code)
	}
	return fmt.Errorf("the MCP server answered HTTP %d", e.status)
}

// response returns the answer to the refused request. Clients show only a tool's result to the model.
func (e *refusedError) response(req *jsonrpc.Request) *jsonrpc.Response {
	switch {
	case e.answer != nil:
		return &jsonrpc.Response{ID: req.ID, Error: e.answer}
	case req.Method != "tools/call" || mcpgate.ParseObject(req.Params).Child("task") != nil:
		return errorResponse(req.ID, jsonrpc.CodeInternalError, e.reason)
	}
	return &jsonrpc.Response{ID: req.ID, Result: mcpgate.Marshal(map[string]any{
		"resultType": "complete", "isError": true,
		"content": []map[string]string{{"type": "text", "text": "Creto did not run this call: " + e.reason + "."}},
	})}
}

// lostError is mcpgate.ErrNoResponse with a cause that the caller may see.
type lostError struct{ reason string }

func (e *lostError) Error() string { return fmt.Sprintf("%v (%s)", mcpgate.ErrNoResponse, e.reason) }
func (e *lostError) Unwrap() error { return mcpgate.ErrNoResponse }

// failure returns the error of a POST's response, or nil if it succeeded. Only some statuses prove
// that the server did not act. A proxy can send others, such as 502, after the tool has run.
func failure(server *ServerConfig, resp *http.Response, key string) error {
	status := resp.StatusCode
	if status < 300 {
		return nil
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusalText)) // a part is enough for the log
	answer := protocolError(text)
	e := &refusedError{cause: errors.New(string(bytes.TrimSpace(text))), status: status}
	if answer != nil {
		e.code = answer.Code
	}
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		e.reason = authProblem(server, resp, key)
	case http.StatusTooManyRequests:
		e.reason = "the MCP server is busy (HTTP 429); try again later"
	case http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		// The path of a server's URL can be a secret.
		target := "another address"
		if u, err := resp.Location(); err == nil {
			if target, e.cause = "another URL at "+server.secrets(key).Text(u.Host), errors.New("its target is "+server.secrets(key).Text(u.Redacted())); u.String() == server.URL+"/" {
				target = "its URL with a final slash"
			}
		}
		e.reason = fmt.Sprintf("the MCP server redirects to %.128s (HTTP %d); ask the gateway's operator to correct its url", target, status)
	case http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType, http.StatusMisdirectedRequest:
		// Many servers answer 400 for a session that they have lost, although MCP specifies 404.
		e.endsSession = resp.Request.Header.Get(sessionHeader) != "" && (status == http.StatusNotFound || status == http.StatusBadRequest)
		e.reason = fmt.Sprintf("the MCP server refused the request (HTTP %d %s)", status, http.StatusText(status))
		if e.endsSession {
			e.reason = fmt.Sprintf("the MCP server refused the session (HTTP %d); reconnect to start a new one", status)
		} else {
			e.answer = answer
		}
	default:
		return &lostError{fmt.Sprintf("HTTP %d %s", status, http.StatusText(status))}
	}
	return e
}

// protocolError returns the JSON-RPC error in a body, or nil.
func protocolError(body []byte) *jsonrpc.Error {
	var failure jsonrpc.Error
	if json.Unmarshal(mcpgate.ParseObject(body)["error"], &failure) != nil || failure.Code == 0 {
		return nil
	}
	return &failure
}

// authProblem says which credential a server refused, and why if its challenge says so.
func authProblem(server *ServerConfig, resp *http.Response, key string) string {
	var params map[string]string
	if challenges, _ := oauthex.ParseWWWAuthenticate(resp.Header.Values("WWW-Authenticate")); len(challenges) > 0 {
		params = challenges[0].Params
	}
	cause := fmt.Sprintf("HTTP %d", resp.StatusCode)
	for _, name := range []string{"error", "error_description", "scope"} {
		if value := params[name]; value != "" {
			cause += fmt.Sprintf(", %s %.128q", name, value)
		}
	}
	switch {
	case server.Auth == authOAuth:
		return "the MCP server refused the user's token (" + cause + "); ask them to check their access there, or to connect again in the console"
	case server.Auth == authCreto:
		return "the MCP server refused Creto's token (" + cause + ")"
	case params["resource_metadata"] != "" && key == "":
		return "the MCP server requires OAuth (" + cause + "); ask the gateway's operator to set auth: oauth"
	case key == "":
		return "the MCP server requires a key (" + cause + "); ask the gateway's operator to set key_file"
	}
	return "the MCP server refused the gateway's key (" + cause + "); ask the gateway's operator to check it"
}
