package spec

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	"github.com/creto-systems/creto/server/datadir"
)

// MCPServer is a server of the MCP gateway, with the setting that the policy holds.
type MCPServer struct {
	mcpgateway.ServerConfig `yaml:",inline"`

	Approval string `yaml:"approval"` // secondPerson, or empty to leave it to the policy
}

const secondPerson = "second_person"

// SecondPersonServers returns the names of the servers whose calls need a second person.
func (f *File) SecondPersonServers() (names []string) {
	for _, s := range f.MCPServers {
		if s.Approval == secondPerson {
			names = append(names, s.Name)
		}
	}
	return names
}

// MCPConfig returns mcp.yaml, with only the keys that the description has.
func (f *File) MCPConfig(include Include) ([]byte, error) {
	var written struct {
		Servers []map[string]any `yaml:"mcp_servers"`
	}
	if err := yaml.Unmarshal(f.text, &written); err != nil {
		return nil, err
	}
	servers := slices.DeleteFunc(written.Servers, func(s map[string]any) bool { return s == nil })
	for i, s := range f.MCPServers {
		delete(servers[i], "approval")
		prefix := "keys/mcp-" + s.Name
		if s.KeyFile != "" {
			servers[i]["key_file"] = include(prefix+".key", s.KeyFile)
		}
		if oauth, ok := servers[i]["oauth"].(map[string]any); ok {
			oauth["client_id"] = s.OAuth.ID // as text, because some look like numbers
			oauth["client_secret_file"] = include(prefix+".secret", s.OAuth.SecretFile)
			if len(s.OAuth.Parameters) > 0 {
				oauth["parameters"] = s.OAuth.Parameters // also as text
			}
		}
	}
	return yamlfile.MarshalConfig(map[string]any{"servers": servers})
}

// serverProblem matches the gateway's error about one of its servers.
var serverProblem = regexp.MustCompile(`servers(\[\d+\])(?:: |\.)(.*)`)

// warnOfUnguardedAliases names the entries through which one person can call a server that needs two.
func (f *File) warnOfUnguardedAliases() {
	guarded := make(map[string]string) // by endpoint
	for _, s := range f.MCPServers {
		if s.Approval == secondPerson && s.Endpoint() != "" {
			guarded[s.Endpoint()] = s.Name
		}
	}
	for i, s := range f.MCPServers {
		if name, ok := guarded[s.Endpoint()]; ok && s.Approval != secondPerson {
			f.warnAt(fmt.Sprintf("mcp_servers[%d].name", i), fmt.Sprintf(
				"is the same server as %s but needs no second person, so the control record lists its calls as escapes; add approval: %s", name, secondPerson))
		}
	}
}

// validateMCP loads mcp.yaml as a node would, and reports a problem at its place in the description.
func (f *File) validateMCP() error {
	if len(f.MCPServers) == 0 {
		own := f.Node.MCP
		return f.Require(!own.Enabled() || own.Config != "" && path.Clean(own.Config) != datadir.MCPConfigFile,
			"node.mcp", "set config to a file other than %s, which belongs to setup; or list the servers in mcp_servers", datadir.MCPConfigFile)
	}
	if f.Node.MCP.Enabled() {
		return f.ErrorAt("node.mcp", "setup sets this from mcp_servers; remove it")
	}
	for i, s := range f.MCPServers {
		if key := fmt.Sprintf("mcp_servers[%d].approval", i); s.Approval != "" && s.Approval != secondPerson || f.doc.IsEmpty(key) {
			return f.ErrorAt(key, "write %s, or remove this key", secondPerson)
		}
	}
	f.warnOfUnguardedAliases()
	text, err := f.MCPConfig(func(_, source string) string { return source })
	if err != nil {
		return f.ErrorAt("mcp_servers", "%v", err)
	}
	file, err := os.CreateTemp("", "creto-mcp-*.yaml")
	if err != nil {
		return fmt.Errorf("check mcp_servers: %w", err)
	}
	defer os.Remove(file.Name())
	_, err = file.Write(text)
	if err = errors.Join(err, file.Close()); err == nil {
		_, err = mcpgateway.LoadNodeConfig(file.Name())
	}
	if m := serverProblem.FindStringSubmatch(fmt.Sprint(err)); m != nil {
		return f.ErrorAt("mcp_servers"+m[1], "%s", m[2])
	}
	return f.Require(err == nil, "mcp_servers", "%v", err)
}
