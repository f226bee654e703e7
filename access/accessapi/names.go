package accessapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"strings"
	"unicode"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
)

const (
	maxPersonName = 100 // characters
	maxAgentStem  = 40
)

// personName turns a provider's label, which its user may have chosen, into a name that is safe to
// print and that commands cannot take for a flag, a path or an ID.
func personName(label string) string {
	label = strings.Map(func(r rune) rune {
		if r == '/' || r == '\\' || r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, label)
	runes := []rune(strings.TrimLeft(strings.Join(strings.Fields(label), " "), "-.=+@ "))
	name := strings.TrimSpace(string(runes[:min(len(runes), maxPersonName)]))
	if _, err := nhi.ParseID(name); err == nil {
		return "person-" + name
	}
	return cmp.Or(name, "person")
}

// agentName returns the name of a person's personal agent: ada-agent for ada@example.com.
func agentName(person string) string {
	local, _, _ := strings.Cut(strings.ToLower(person), "@")
	stem := strings.Join(strings.FieldsFunc(local, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }), "-")
	return cmp.Or(strings.TrimRight(stem[:min(len(stem), maxAgentStem)], "-"), "personal") + "-agent"
}

// freeName adds the start of an identity's ID to a name that is taken, so that a sign-in cannot make
// another identity's name ambiguous.
func (s *Service) freeName(ctx context.Context, tenant nhi.ID, name string, id nhi.ID) (string, error) {
	taken, err := s.cfg.NameTaken(ctx, tenant, name)
	if taken {
		name += names.Suffix(id)
	}
	return name, err
}

func nameAddendum(p names.Personal) []nhi.Addendum {
	var a nhi.Addendum
	a.Data, _ = json.Marshal(p) // strings always have an encoding
	rand.Read(a.Salt[:])        // never fails
	return []nhi.Addendum{a}
}
