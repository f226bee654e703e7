// Package claudemodel selects the models that Claude Code uses by default, for a team that may not use
// all of them. The gateway calls [Select] and sends the result in [Header], and `creto run` reads it
// with [Parse].
package claudemodel

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Header is the response header of the model list that has encoded Defaults.
const Header = "Creto-Claude-Models"

// Defaults maps a family, such as "opus", to the model to use for it.
type Defaults map[string]string

// substitutes lists where to look for a family's model: in itself, then in cheaper families.
var substitutes = map[string][]string{
	"opus":   {"opus", "sonnet", "haiku"},
	"sonnet": {"sonnet", "haiku", "opus"},
	"haiku":  {"haiku", "sonnet", "opus"},
}

var namePattern = regexp.MustCompile(`^claude-(opus|sonnet|haiku)-(\d{1,2})(?:-(\d{1,2}))?(-\d{8})?$`)

type model struct {
	name, family string
	major, minor int
}

// parse returns a model without a family if the name has another form.
func parse(name string) model {
	parts := namePattern().FindStringSubmatch(name)
	if parts == nil {
		return model{}
	}
	m := model{name: name, family: parts[1]}
	m.major, _ = strconv.Atoi(parts[2])
	m.minor, _ = strconv.Atoi(parts[3]) // 0 if there is none
	return m
}

// Family returns the family of a model's name, or "".
func Family(name string) string { return parse(name).family }

// Select returns a default for each family with a model that is served but not allowed. It is the
// newest allowed model of the first substitute that has one. Other families keep the client's default.
func Select(served, allowed []string) Defaults {
	isAllowed := make(map[string]bool)
	byFamily := make(map[string][]model)
	for _, name := range allowed {
		isAllowed[name] = true
		m := parse(name)
		byFamily[m.family] = append(byFamily[m.family], m)
	}
	defaults := make(Defaults)
	for _, name := range served {
		family := Family(name)
		if isAllowed[name] || defaults[family] != "" {
			continue
		}
		for _, substitute := range substitutes[family] {
			if models := byFamily[substitute]; len(models) > 0 {
				defaults[family] = slices.MaxFunc(models, compareAge).name
				break
			}
		}
	}
	return defaults
}

// compareAge puts newer models last, and a name without a date after its dated snapshots.
func compareAge(a, b model) int {
	return cmp.Or(cmp.Compare(a.major, b.major), cmp.Compare(a.minor, b.minor), cmp.Compare(len(b.name), len(a.name)), cmp.Compare(a.name, b.name))
}

// String returns the value of Header.
func (d Defaults) String() string {
	values := make(url.Values)
	for family, name := range d {
		values.Set(family, name)
	}
	return values.Encode()
}

// Parse reads the value of Header. It ignores unknown families and names.
func Parse(text string) Defaults {
	values, _ := url.ParseQuery(text) // it returns the valid parts
	defaults := make(Defaults)
	for family := range substitutes {
		if name := values.Get(family); Family(name) != "" {
			defaults[family] = name
		}
	}
	return defaults
}
