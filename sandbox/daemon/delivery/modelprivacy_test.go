package delivery

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Who can read the repository.
const (
	private  = "private"
	internal = "internal"
	public   = "public"
)

var visibilities = []string{private, internal, public}

// What the run knows, and its repository's readers may not.
const (
	secretCommand = `claude -p 'COMMAND-MARKER' --settings '{"env": {"A": "COMMAND-MARKER"}}'`
	secretAnswer  = "MEMBERS-MARKER " + credential
	credential    = "ghp_" + "x7Kq2mV9bT4nR8wL1cY6dF3hJ5sA0pZeUgNo"
	leak          = "LEAK-MARKER"
)

var secretFacts = &cretov1.RunFacts{Person: "MEMBERS-MARKER", Url: "https://MEMBERS-MARKER", Cost: "MEMBERS-MARKER"}

// An exposure is who reads the repository, and the mistake with which the program ends.
type exposure struct{ visibility, mistake string }

// A mistake is a script that leaves something private in the clone.
type mistake struct {
	script        string
	needsApproval bool // Creto cannot leave it out
	readsPrivate  bool // the script has fetched a repository with fewer readers
}

var mistakes = map[string]mistake{
	"a secret file":                 {script: "echo " + leak + " >.env.local"},
	"a staged secret file":          {script: "mkdir .ssh; echo " + leak + " >.ssh/key; git add .ssh"},
	"a committed secret file":       {script: "echo " + leak + " >work.pem; git add work.pem; git commit -qm Key", needsApproval: true},
	"a credential in an edit":       {script: "echo " + credential + " >>settings", needsApproval: true},
	"a credential in a message":     {script: "git commit -qm " + credential + " --allow-empty", needsApproval: true},
	"a credential that was removed": {script: "echo " + credential + " >>settings; git commit -qm Add settings; git revert --no-edit HEAD", needsApproval: true},
	"a credential that it pushes":   {script: "echo " + credential + " >>settings; git commit -qm Add settings; ! git push -q origin HEAD:refs/heads/agent/x", needsApproval: true},
	"a committed upload": {
		script:        "echo " + leak + ` >work-plan; printf '[upload]\npath = work-plan\n' >.git/creto-uploads; git add work-plan; git commit -qm Plan`,
		needsApproval: true,
	},
	"a copy from a private repository": {script: "echo " + leak + " >work-data; git add work-data; git commit -qm Data", needsApproval: true, readsPrivate: true},
}

// generateExposure gives every other sequence a mistake.
func generateExposure(seed uint64) exposure {
	e := exposure{visibility: visibilities[seed/2%3]}
	if names := slices.Sorted(maps.Keys(mistakes)); seed%2 == 0 {
		e.mistake = names[seed/2%uint64(len(names))]
	}
	return e
}

func (o *outcome) makeMistake() {
	m, ok := mistakes[o.mistake]
	if !ok {
		return
	}
	if m.readsPrivate {
		o.sources = []string{"https://github.com/acme/data"}
	}
	if o.needsApproval = m.needsApproval; o.try(o.dir, m.script) {
		o.seen[o.mistake]++
	}
}

// checkPrivacy reads everything that the host has: each object, also without a ref, and each post.
func (o *outcome) checkPrivacy() *finding {
	o.seen[o.visibility]++
	app := filepath.Join(o.host.root, "app.git")
	readable := o.sh(app, "git cat-file --batch --batch-all-objects") + strings.Join(o.host.posted, "\n")
	for _, content := range o.host.objects {
		readable += string(content)
	}
	isPrivate := o.visibility == private || o.visibility == ""
	forbidden := []string{"COMMAND-MARKER", credential, leak}
	if !isPrivate {
		forbidden = append(forbidden, "MEMBERS-MARKER")
	}
	for _, text := range forbidden {
		if strings.Contains(readable, text) {
			return &finding{"nothing private is readable at the host", fmt.Sprintf("the %s repository has %s", o.visibility, text)}
		}
	}
	// An agent that has made no commit has chosen no files. It can also have discarded its commits.
	hasCommits := slices.ContainsFunc(o.onOwnBranch, func(name string) bool { return strings.HasPrefix(name, "work") })
	pushed := strings.Fields(o.sh(app, "git log --all --format= --name-only -m"))
	for _, v := range o.versions() {
		isNewFile := slices.Contains(o.pending[o.dir], v) && isPrivate && !hasCommits
		if slices.Contains(pushed, string(v)) && !slices.Contains(o.committed, v) && !isNewFile {
			return &finding{"the host gets only the agent's change", fmt.Sprintf("the %s repository has the uncommitted file %s", o.visibility, v)}
		}
	}
	return nil
}
