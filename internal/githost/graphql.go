package githost

import (
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	// ignored matches the strings and comments of a GraphQL document.
	ignored = regexp.MustCompile(`"""(?s:\\"""|.)*?"""|"(?:\\.|[^"\\\n])*"|#[^\n\r]*`)
	// arguments matches the only places where a document has variables of its own.
	arguments = regexp.MustCompile(`\([^()]*\)`)
	mutation  = regexp.MustCompile(`\bmutation\b`)
	updateRef = regexp.MustCompile(`\bupdateref\b`)
	// mayForce matches a force argument other than false, and a whole input that is a variable.
	mayForce = regexp.MustCompile(`\bforce[\s,]*:[\s,]*[^f\s,]|\binput[\s,]*:[\s,]*\$`)
)

// mayMutate reports whether the body can have a GraphQL mutation that matches. match gets the document in
// lower case, without strings and comments.
func (b *Body) mayMutate(match func(document string) bool) bool {
	if b.Unreadable {
		return true
	}
	for _, f := range b.fields {
		if f.name != "query" {
			continue
		}
		document := strings.ToLower(ignored.ReplaceAllString(f.value, " "))
		computed := strings.Contains(arguments.ReplaceAllString(document, " "), "$")
		if computed || mutation.MatchString(document) && match(document) {
			return true
		}
	}
	return false
}

// calls returns the condition that a mutation has a field whose name matches a pattern.
func calls(pattern string) func(*Body) bool {
	name := regexp.MustCompile(`\b(` + pattern + `)\b`)
	return func(b *Body) bool { return b.mayMutate(name.MatchString) }
}

func forcesRef(b *Body) bool {
	return b.mayMutate(func(document string) bool {
		return updateRef.MatchString(document) && mayForce.MatchString(document)
	})
}
