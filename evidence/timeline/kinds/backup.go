package kinds

import "sync"

// Backup says whether the response to an accepted event waits until a backup has it.
type Backup uint8

// Without one of these, a kind is Awaited if it has an Action, because an admin makes it.
const (
	Awaited Backup = iota + 1 // it takes access away, moves money or changes a setting
	Routine                   // it is uploaded with the next log object, and its sender can repeat it
)

// awaited is a set, because the server asks about every event.
var awaited = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{}
	for name, k := range table() {
		if k.Backup == Awaited || k.Backup != Routine && k.Action != "" {
			names[name] = true
		}
	}
	return names
})

// AwaitsBackup reports whether an event of a kind must be in a backup before it is reported done.
func AwaitsBackup(name string) bool { return awaited()[name] }
