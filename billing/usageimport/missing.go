package usageimport

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
)

// ErrMissingProperty is wrapped by the error for a file that lacks a meter's dimension or amount.
var ErrMissingProperty = errors.New("nothing was imported")

// maxUnused is how many unused properties an error names.
const maxUnused = 8

// A need is a property that a meter reads from the events of a type.
type need struct {
	eventType, meter string
	dimension        string // empty for the amount
}

// coverage finds the dimensions and amounts that no event of a file has. Some events may lack one,
// but if all do, its column is most likely misnamed.
type coverage struct {
	used    map[string][]string // properties that meters and prices read, by event type
	unused  map[string]bool     // the file's other properties
	met     map[need]bool
	missing map[need]string // the property
}

func newCoverage(mapper *ingest.Mapper) *coverage {
	return &coverage{used: mapper.Properties(), unused: map[string]bool{}, met: map[need]bool{}, missing: map[need]string{}}
}

func (c *coverage) add(e *ingest.Event, usage *ingest.Usage, counting []*catalog.Definition) {
	for meter, property := range usage.Missing {
		c.missing[need{e.Type, meter, ""}] = property
	}
	for _, d := range counting {
		c.met[need{e.Type, d.Name, ""}] = true
		for _, dimension := range d.GroupBy {
			if n := (need{e.Type, d.Name, dimension}); usage.Dims[dimension] != "" {
				c.met[n] = true
			} else if !d.Standard || dimension == kind.DimModel { // the other standard dimensions are optional
				c.missing[n] = dimension
			}
		}
	}
	for name := range e.Properties {
		if len(c.unused) < maxUnused && !slices.Contains(c.used[e.Type], name) {
			c.unused[textfile.Quote(name)] = true
		}
	}
}

// problems describes each need that no event meets.
func (c *coverage) problems() []string {
	var out []string
	for n, property := range c.missing {
		role := "groups by"
		if n.dimension == "" {
			role = "takes its amount from"
		}
		if !c.met[n] {
			out = append(out, fmt.Sprintf("meter %s %s %s, which no %s event has", n.meter, role, textfile.Quote(property), textfile.Quote(n.eventType)))
		}
	}
	slices.Sort(out)
	return out
}

// check returns an error that names every missing property, and those that might be meant.
func (c *coverage) check(file string) error {
	problems := c.problems()
	if len(problems) == 0 {
		return nil
	}
	if len(c.unused) > 0 {
		problems = append(problems, "no meter reads "+strings.Join(slices.Sorted(maps.Keys(c.unused)), ", "))
	}
	return fmt.Errorf("%s: %s; %w", file, strings.Join(problems, "; "), ErrMissingProperty)
}
