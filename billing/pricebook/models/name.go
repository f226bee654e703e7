// Package models has what the gateway and the console share about models: how their names vary, and
// the state of their deployments.
package models

import (
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

var (
	// snapshotSuffix matches the date or version after a model's name.
	snapshotSuffix = regexp.MustCompile(`([-@](20\d\d-?\d\d-?\d\d|\d\d-\d\d|\d{4}|00\d)|[-:@]latest|-v\d+:\d+)+$`)
	snapshotDate   = regexp.MustCompile(`\d{3,}`)
	// claudeRevision matches what Bedrock and Vertex AI add to a Claude model's own name.
	claudeRevision = regexp.MustCompile(`(claude-[^v].*?)(?:-v\d+(?::\w+)*|@default)(@\d+)?$`)
	// hostPrefix matches what a host puts before a model's name, as in azure/ or us.anthropic.
	hostPrefix = regexp.MustCompile(`^(.*/)?([a-z-]+\.)*`)
)

// Split returns a model's name without its host and in one spelling, and its snapshot's date.
func Split(name string) (base, date string) {
	name = WithoutHost(strings.ToLower(name))
	suffix := snapshotSuffix.FindString(name)
	base = strings.TrimSuffix(strings.ReplaceAll(strings.TrimSuffix(name, suffix), ".", "-"), "-0")
	return base, snapshotDate.FindString(strings.ReplaceAll(suffix, "-", ""))
}

// Base returns what the names of a model have in common across hosts and snapshots.
func Base(name string) string {
	base, _ := Split(WithoutRevision(name))
	return base
}

// WithoutHost removes a prefix such as azure/ or us.anthropic.
func WithoutHost(name string) string { return hostPrefix.ReplaceAllString(name, "") }

// WithoutSnapshot removes a date or a version.
func WithoutSnapshot(name string) string { return snapshotSuffix.ReplaceAllString(name, "") }

// WithoutRevision removes a cloud's revision of a Claude model.
func WithoutRevision(name string) string { return claudeRevision.ReplaceAllString(name, "$1$2") }

// Names returns the names in a book's charges and model table. A name can repeat.
func Names(book *price.Book) (names []string) {
	for i := range book.Charges {
		names = append(names, book.Charges[i].Where[kind.DimModel]...)
	}
	if book.ModelTable != nil {
		for _, m := range book.ModelTable.Models {
			names = append(names, m.Names...)
		}
	}
	return names
}

// ListRulePrefix starts the ID of a rule that limits teams to a list of models.
const ListRulePrefix = "team-models-"

// IsListRule reports whether a policy's ID has ListRulePrefix.
func IsListRule(id string) bool { return strings.HasPrefix(id, ListRulePrefix) }

// IsTeamRule reports whether a policy's ID is that of a rule with which the console forbids models to a team.
func IsTeamRule(id string) bool {
	account, ok := strings.CutPrefix(id, "models-")
	_, err := nhi.ParseID(account)
	return ok && err == nil
}
