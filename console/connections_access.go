package console

import (
	"encoding/hex"
	"net/http"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/nhi"
)

// mcpAccess is the part of the Connections page that says who else acts as the person at MCP servers.
type mcpAccess struct {
	Agents  []accessapi.AssignedAgent
	Clients []clientView
}

type clientView struct {
	Login, Server    string
	Since, Refreshed int64 // ns
}

// readMCPAccess omits the agents unless a server uses people's accounts.
func (c *Console) readMCPAccess(r *request, withAgents bool) (a mcpAccess, err error) {
	if r.Tenant != c.cfg.MCPTenant {
		return a, nil
	}
	clients, err := c.cfg.Access.Clients(r.Context(), r.Tenant, r.Human)
	if err != nil {
		return a, err
	}
	for _, client := range clients {
		a.Clients = append(a.Clients, clientView{hex.EncodeToString(client.Login[:]), client.Server, client.Since, client.Refreshed})
	}
	if withAgents {
		a.Agents, err = c.cfg.Access.AssignedAgents(r.Context(), r.Tenant, r.Human)
	}
	return a, err
}

func (c *Console) acceptAgent(r *request) error {
	agent, err := nhi.ParseID(r.PostForm.Get("agent"))
	if err != nil {
		return failure(http.StatusBadRequest, "The form names no agent. Reload the page.")
	}
	notice, withdraw := "The agent can now use your connections.", r.PostForm.Has("withdraw")
	if withdraw {
		notice = "The agent can no longer use your connections."
	}
	if err := c.cfg.Access.AcceptAgent(r.Context(), r.Tenant, r.Human, agent, withdraw); err != nil {
		return c.explainConnection(r, err)
	}
	return c.done(r, ConnectionsPath(r.Tenant), notice)
}

func (c *Console) endClient(r *request) error {
	login, err := hex.DecodeString(r.PostForm.Get("login"))
	if err != nil || len(login) != len(nhi.Digest{}) {
		return failure(http.StatusBadRequest, "The form names no client. Reload the page.")
	}
	if err := c.cfg.Access.EndClient(r.Context(), r.Tenant, r.Human, nhi.Digest(login)); err != nil {
		return c.explainConnection(r, err)
	}
	return c.done(r, ConnectionsPath(r.Tenant), "The client is signed out.")
}
