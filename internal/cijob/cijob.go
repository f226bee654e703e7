// Package cijob describes a CI job to the people who decide or audit its requests.
package cijob

import (
	"encoding/json"
	"fmt"
	"strings"
)

// Claims are the erasable claims of a CI job's JWT.
type Claims struct {
	User       string `json:"user,omitempty"`
	Repository string `json:"repository,omitempty"`
	Run        string `json:"run,omitempty"`
}

// Parse returns empty claims for an addendum that was erased.
func Parse(addendum []byte) (c Claims) {
	if json.Unmarshal(addendum, &c) != nil {
		return Claims{}
	}
	return c
}

// String quotes the claims that are present.
func (c Claims) String() string {
	var parts []string
	for _, claim := range [][2]string{{"CI user", c.User}, {"repository", c.Repository}, {"run", c.Run}} {
		if claim[1] != "" {
			parts = append(parts, fmt.Sprintf("%s %q", claim[0], claim[1]))
		}
	}
	return strings.Join(parts, ", ")
}
