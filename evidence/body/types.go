package body

import (
	"reflect"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
)

// TypeOf returns the Go type of a kind's body, or nil for an unknown kind.
func TypeOf(kind string) reflect.Type { return reflect.TypeOf(kinds.Of(kind).Body) }

// Kinds returns the kinds whose bodies this package knows, sorted.
func Kinds() []string { return kinds.Names() }
