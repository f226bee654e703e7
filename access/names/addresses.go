package names

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// OnlyAddresses returns the labels that have the form of an e-mail address, without repeats.
func OnlyAddresses(labels ...string) (addresses []string) {
	for _, label := range labels {
		user, domain, _ := strings.Cut(label, "@")
		if user != "" && domain != "" && !slices.Contains(addresses, label) {
			addresses = append(addresses, label)
		}
	}
	return addresses
}

// AddressBook finds people by a [Similar] e-mail address. Unlike [People], it never compares a part
// of an address. The zero value is empty.
type AddressBook struct{ people map[string][]nhi.ID }

// Add indexes a person under those labels that are addresses.
func (b *AddressBook) Add(id nhi.ID, labels ...string) {
	if b.people == nil {
		b.people = make(map[string][]nhi.ID)
	}
	keys, _ := labelKeys(OnlyAddresses(labels...)...)
	for _, key := range keys {
		if !slices.Contains(b.people[key], id) {
			b.people[key] = append(b.people[key], id)
		}
	}
}

// Match returns the people who have one of some addresses, ascending.
func (b *AddressBook) Match(labels ...string) (ids []nhi.ID) {
	keys, _ := labelKeys(OnlyAddresses(labels...)...)
	for _, key := range keys {
		ids = append(ids, b.people[key]...)
	}
	slices.SortFunc(ids, func(a, b nhi.ID) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(ids)
}
