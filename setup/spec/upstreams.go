package spec

import "github.com/creto-systems/creto/access/upstream"

// Upstreams returns the ledger's entries for the providers or the MCP servers.
func (f *File) Upstreams(entryType string) (entries []upstream.Entry) {
	if entryType == upstream.Provider {
		for _, p := range f.Providers {
			_ = p.Complete() // Load has checked it
			entries = append(entries, p.Describe())
		}
		return entries
	}
	for _, s := range f.MCPServers {
		e := s.Describe()
		e.SecondPerson = s.Approval == secondPerson
		entries = append(entries, e)
	}
	return entries
}
