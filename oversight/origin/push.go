package origin

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/sandbox/runspec"
)

// An Update is one ref of a push from a laptop, with the commits that the ref gains and loses.
type Update struct {
	runspec.Update
	// Added and Discarded count commits. They mean nothing if Unknown is set, because the laptop lacks
	// the old commit, or because the ref does not name a commit.
	Added, Discarded int
	Unknown          bool
	// AddedCommits and DiscardedCommits have the short ID and the subject of the newest ones.
	AddedCommits, DiscardedCommits []string
}

// Prefixes of the references that describe a push. A commit belongs to the update before it.
const (
	updatePrefix    = "push:" // OLD NEW +ADDED -DISCARDED REF, with "?" for an unknown number
	addedPrefix     = "push-adds:"
	discardedPrefix = "push-discards:"
	unlistedPrefix  = "push-unlisted:" // the number of other updates
)

const (
	// MaxListedUpdates is how many updates of a push its references describe.
	MaxListedUpdates = 8
	// maxPushReferences leaves room for an origin in the 32 references of a request.
	maxPushReferences = 26
)

// PushReferences returns the memory references that describe a push. They follow those of its origin.
func PushReferences(updates []Update) (list []string) {
	add := func(text string) {
		list = append(list, strings.ToValidUTF8(text[:min(len(text), maxReference)], "?"))
	}
	listed := updates[:min(len(updates), MaxListedUpdates)]
	for _, u := range listed {
		counts := fmt.Sprintf("+%d -%d", u.Added, u.Discarded)
		if u.Unknown {
			counts = "+? -?"
		}
		add(fmt.Sprintf("%s%s %s %s %s", updatePrefix, u.Old, u.New, counts, u.Ref))
		room := maxPushReferences/len(listed) - 1
		discarded := min(len(u.DiscardedCommits), max(room-len(u.AddedCommits), (room+1)/2))
		for _, commit := range u.DiscardedCommits[:discarded] {
			add(discardedPrefix + commit)
		}
		for _, commit := range u.AddedCommits[:min(len(u.AddedCommits), room-discarded)] {
			add(addedPrefix + commit)
		}
	}
	if unlisted := len(updates) - len(listed); unlisted > 0 {
		add(unlistedPrefix + strconv.Itoa(unlisted))
	}
	return list
}

// DecodePush returns the updates in a request's memory references, and how many more its push has.
func DecodePush(references []string) (updates []Update, unlisted int) {
	for _, reference := range references {
		name, value, _ := strings.Cut(reference, ":")
		switch prefix, last := name+":", len(updates)-1; {
		case prefix == updatePrefix:
			if f := strings.SplitN(value, " ", 5); len(f) == 5 {
				u := Update{Update: runspec.Update{Old: f[0], New: f[1], Ref: f[4]}}
				_, err := fmt.Sscanf(f[2]+" "+f[3], "+%d -%d", &u.Added, &u.Discarded)
				u.Unknown = err != nil || u.Added < 0 || u.Discarded < 0
				updates = append(updates, u)
			}
		case last < 0:
		case prefix == addedPrefix:
			updates[last].AddedCommits = append(updates[last].AddedCommits, value)
		case prefix == discardedPrefix:
			updates[last].DiscardedCommits = append(updates[last].DiscardedCommits, value)
		case prefix == unlistedPrefix:
			unlisted, _ = strconv.Atoi(value) // anything else says nothing
		}
	}
	return updates, unlisted
}

// UnobservedPush is the operation that records a push which ran without git's hook, and which may have
// discarded commits. Its argument is the command. No tool has this name, because a colon is escaped.
const UnobservedPush = "tool.git:unobserved-push"
