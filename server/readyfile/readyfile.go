// Package readyfile reads the file in which "creto dev" says how to reach its cluster. Clients use
// it instead of package node, which would link the server.
package readyfile

import (
	"encoding/json"
	"fmt"

	"github.com/creto-systems/creto/internal/textfile"
)

// DirPrefix starts the name of a development cluster's temporary data directory.
const DirPrefix = "creto-dev-"

const maxSize = 64 << 10

// File is a ready file. Its fields are released as those of node.ReadyFile. Paths are absolute.
type File struct {
	GRPC        []string `json:"grpc"` // host:port of each node
	Tenant      string   `json:"tenant"`
	ReadToken   string   `json:"read_token"`
	AdminCert   string   `json:"admin_cert"` // SVID of the admin, for mutual TLS
	AdminKey    string   `json:"admin_key"`
	CA          string   `json:"ca"` // trust bundle of the listeners
	Trust       string   `json:"trust"`
	Origin      string   `json:"origin"` // of the tenant's log
	VKey        string   `json:"vkey"`
	SpineOrigin string   `json:"spine_origin"`
	SpineVKey   string   `json:"spine_vkey"`
	TenantURL   string   `json:"tenant_url"` // prefixes of the tiles, without final slash
	SpineURL    string   `json:"spine_url"`
	API         string   `json:"api"` // URL prefix of the API over HTTP with JSON
	DataDir     string   `json:"data_dir"`
	PID         int      `json:"pid"`

	LedgerID     string   `json:"ledger_id"`
	Admin        string   `json:"admin"`         // id
	AdminSigner  string   `json:"admin_signer"`  // key file of the admin
	Authority    string   `json:"authority"`     // id of the tenant's identity authority
	AuthorityKey string   `json:"authority_key"` // its key file
	Nodes        []string `json:"nodes"`         // ids, in the order of GRPC
	Metrics      []string `json:"metrics"`       // URL prefixes
	Sockets      []string `json:"admin_sockets"`
	Test         bool     `json:"test"`

	// Set by "creto dev".
	KeyDir      string `json:"key_dir,omitempty"`      // holds the keys of named agents and humans
	MailboxDir  string `json:"mailbox_dir,omitempty"`  // holds the mailbox stores of agents
	OwnerKey    string `json:"owner_key,omitempty"`    // key file of the human who owns new agents
	ApproverKey string `json:"approver_key,omitempty"` // key file of a second human

	// Set by "creto dev --upstream".
	InferenceURL     string `json:"inference_url,omitempty"`     // base URL of the gateway, ending in /v1
	InferenceMetrics string `json:"inference_metrics,omitempty"` // URL of its metrics
	InferenceKeyEnv  string `json:"inference_key_env,omitempty"` // name of the variable with the provider's key

	APIURLs []string `json:"api_urls,omitempty"` // HTTP API of each node, in the order of GRPC

	ConsoleURL string `json:"console_url,omitempty"` // of the first node, ending in /console/

	SandboxNode string `json:"sandbox_node,omitempty"` // ID; set by "creto dev --sandbox"
}

// Read reads a ready file, which must name at least one node.
func Read(path string) (*File, error) {
	b, err := textfile.Read(path, maxSize)
	if err != nil {
		return nil, fmt.Errorf("read ready file: %w", err)
	}
	f := new(File)
	if err := json.Unmarshal(b, f); err != nil {
		return nil, fmt.Errorf("read ready file %s: %w", path, err)
	}
	if len(f.GRPC) == 0 {
		return nil, fmt.Errorf("read ready file %s: no gRPC address", path)
	}
	return f, nil
}
