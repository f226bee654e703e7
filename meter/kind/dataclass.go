package kind

import (
	"fmt"
	"slices"
	"strings"
)

// DataClass says how sensitive a prompt is. A higher value is stricter.
type DataClass uint8

// The data classes.
const (
	DataPublic DataClass = iota + 1
	DataInternal
	DataConfidential
	DataRestricted
)

var dataClassNames = [...]string{DataPublic: "public", DataInternal: "internal", DataConfidential: "confidential", DataRestricted: "restricted"}

func (c DataClass) valid() bool { return c >= DataPublic && c <= DataRestricted }

// String returns the name that policies and APIs use.
func (c DataClass) String() string {
	if !c.valid() {
		return "unknown"
	}
	return dataClassNames[c]
}

// ParseDataClass returns the class of a name.
func ParseDataClass(name string) (DataClass, error) {
	if i := slices.Index(dataClassNames[:], name); i > 0 {
		return DataClass(i), nil
	}
	return 0, fmt.Errorf("unknown data class %.40q; use one of %s", name, strings.Join(dataClassNames[1:], ", "))
}

// Action returns the entry that gives a token this class when it is among the token's actions.
func (c DataClass) Action() string { return "data_class." + c.String() }

// TokenDataClass returns the strictest class that a token's actions name, or DataRestricted if they
// name none. Wildcards do not count.
func TokenDataClass(actions []string) DataClass {
	for c := DataRestricted; c >= DataPublic; c-- {
		if slices.Contains(actions, c.Action()) {
			return c
		}
	}
	return DataRestricted
}
