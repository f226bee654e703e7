// Package origin describes where a coding agent's tool call runs. All of it is the client's claim.
//
// An origin is stored in the request's memory references. So it is erased with the arguments, and
// released nodes, consoles and verifiers accept and show it.
package origin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Origin is a client and the place of its call. Any field can be empty.
type Origin struct {
	Client  string `json:"client,omitempty"`
	Version string `json:"client_version,omitempty"`
	// Directory is where the call starts. Project is the directory whose files are the agent's to change.
	Directory string `json:"directory,omitempty"`
	Project   string `json:"project,omitempty"`
	// Repository, as HOST/PATH, and Branch are those of the directory in which the call acts.
	Repository string `json:"repository,omitempty"`
	Branch     string `json:"branch,omitempty"`
}

// Prefixes of the references. The client's marks a list as an origin.
const (
	clientPrefix     = "creto:by:"
	directoryPrefix  = "dir:"
	projectPrefix    = "project:" // left out if it equals the directory
	repositoryPrefix = "repo:"
	branchPrefix     = "head:"
)

// maxReference is the limit of RequestApprovalRequest.memory.
const maxReference = 512

// References returns an origin as memory references. A value that does not fit is shortened at its
// start, so that it cannot pass for a whole path or name.
func (o Origin) References() (list []string) {
	if o.Client == "" {
		return nil
	}
	add := func(prefix, value string) {
		value = strings.ToValidUTF8(value, string(utf8.RuneError))
		if excess := len(prefix) + len(value) - maxReference; excess > 0 {
			value = "…" + strings.ToValidUTF8(value[excess+len("…"):], "")
		}
		list = append(list, prefix+value)
	}
	add(clientPrefix, o.ClientAndVersion())
	if o.Directory != "" {
		add(directoryPrefix, o.Directory)
	}
	if o.Project != o.Directory {
		add(projectPrefix, o.Project)
	}
	if o.Repository != "" {
		add(repositoryPrefix, o.Repository)
	}
	if o.Branch != "" {
		add(branchPrefix, o.Branch)
	}
	return list
}

// Split returns the origin in a request's memory references, and the other references.
func Split(references []string) (o Origin, others []string) {
	if len(references) == 0 || !strings.HasPrefix(references[0], clientPrefix) {
		return o, references
	}
	others = slices.Clone(references)
	take := func(prefix, absent string) string {
		i := slices.IndexFunc(others, func(r string) bool { return strings.HasPrefix(r, prefix) })
		if i < 0 {
			return absent
		}
		value := others[i][len(prefix):]
		others = slices.Delete(others, i, i+1)
		return value
	}
	o.Client, o.Version, _ = strings.Cut(take(clientPrefix, ""), " ")
	o.Directory = take(directoryPrefix, "")
	o.Project = take(projectPrefix, o.Directory)
	o.Repository = take(repositoryPrefix, "")
	o.Branch = take(branchPrefix, "")
	return o, others
}

// Decode returns the origin in the addendum that has a request's memory references.
func Decode(addendum []byte) Origin {
	var references []string
	_ = json.Unmarshal(addendum, &references) // anything else has no origin
	o, _ := Split(references)
	return o
}

// NamesClient reports whether such an addendum says which coding client made the call.
func NamesClient(addendum []byte) bool { return Decode(addendum).Client != "" }

// Fields returns the values by the names that policies use.
func (o Origin) Fields() map[string]string {
	return map[string]string{
		"client": o.Client, "client_version": o.Version, "directory": o.Directory, "project": o.Project,
		"repository": o.Repository, "branch": o.Branch,
	}
}

// FromFields returns the origin that a policy's author assumes. The project defaults to the directory.
func FromFields(fields map[string]string) (Origin, error) {
	for name := range fields {
		if _, known := (Origin{}).Fields()[name]; !known {
			return Origin{}, fmt.Errorf("an origin has no field %q; use client, client_version, directory, project, repository or branch", name)
		}
	}
	if len(fields) == 0 {
		return Origin{}, nil
	}
	project, named := fields["project"]
	if !named {
		project = fields["directory"]
	}
	return Origin{
		Client: cmp.Or(fields["client"], "claude"), Version: fields["client_version"], Directory: fields["directory"], Project: project,
		Repository: fields["repository"], Branch: fields["branch"],
	}, nil
}

// ClientAndVersion returns a text such as "claude 2.1.358".
func (o Origin) ClientAndVersion() string { return strings.TrimSpace(o.Client + " " + o.Version) }

// Place returns a text such as "github.com/acme/app, branch main, in /home/ada/app", or "".
func (o Origin) Place() string {
	var parts []string
	if o.Repository != "" {
		parts = append(parts, o.Repository)
	}
	if o.Branch != "" {
		parts = append(parts, "branch "+o.Branch)
	}
	if o.Directory != "" {
		parts = append(parts, "in "+o.Directory)
	}
	return strings.Join(parts, ", ")
}
