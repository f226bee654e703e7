package policy

import (
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi/authz"
)

// groupChainPrefix begins the name of a chain that needs no definition.
const groupChainPrefix = "group."

// AddGroupChains defines each chain "group.NAME" that a rule names and the files do not. One member of
// that group must approve within a day. Errors in the files are left for [Source.Body] to report.
func (s *Source) AddGroupChains() error {
	if !strings.Contains(s.Soft, groupChainPrefix) {
		return nil
	}
	var chains []Chain
	engine, err := authz.Compile(authz.Bundle{Hard: []byte(authz.DefaultHard), Soft: []byte(s.Soft)})
	if err != nil || yamlfile.DecodeConfig([]byte(s.Chains), &chains) != nil {
		return nil
	}
	defined := len(chains)
	for _, name := range engine.Chains() {
		group, ok := strings.CutPrefix(name, groupChainPrefix)
		if ok && !slices.ContainsFunc(chains, func(c Chain) bool { return c.Name == name }) {
			chains = append(chains, Chain{Name: name, Steps: []Step{{Groups: []string{group}, Approve: 1, Deny: 1, Timeout: Duration(24 * time.Hour)}}})
		}
	}
	if len(chains) == defined {
		return nil
	}
	text, err := yamlfile.MarshalConfig(chains)
	s.Chains = string(text)
	return err
}
