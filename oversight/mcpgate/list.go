package mcpgate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"
)

// ErrNoToolScope means that the cluster has an MCP gateway, but the token cannot call tools.
var ErrNoToolScope = errors.New("your token cannot call tools; run `creto login` again, or ask an administrator to add mcp.* to your scope")

// A Server is an entry of the MCP gateway's list. Its URL is left out, so that a token goes only to
// the cluster's.
type Server struct {
	Name       string `json:"name"`
	ConnectURL string `json:"connect_url,omitempty"` // set until the person has consented
}

// ListServers returns the servers at the MCP gateway of a cluster's URL. A cluster without a gateway
// has none. send adds the token. The error is only worth a warning.
func ListServers(ctx context.Context, clusterURL string, timeout time.Duration, send func(*http.Request) (*http.Response, error)) ([]Server, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, clusterURL+"/mcp", nil)
	if err != nil {
		return nil, err
	}
	resp, err := send(req)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("%s did not answer in %s", req.URL, timeout)
	} else if err != nil {
		return nil, nil // many machines reach only the inference gateway
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusForbidden && resp.Header.Get("Content-Type") == "application/json" {
		return nil, ErrNoToolScope
	}
	if resp.StatusCode >= http.StatusInternalServerError {
		return nil, fmt.Errorf("%s answered HTTP %d", req.URL, resp.StatusCode)
	}
	var list struct{ Servers []Server }
	if resp.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&list) != nil {
		return nil, nil
	}
	return slices.DeleteFunc(list.Servers, func(s Server) bool { return CheckName(s.Name) != nil }), nil
}
