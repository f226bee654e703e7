package limits

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
)

// An Edit is a quota of which a person has given only some options. Its methods go through every field
// of the body, so that a new option is never dropped unnoticed.
type Edit struct {
	Body kind.QuotaBody
	// Given names the options that Body states, such as Mode or Carry.Max.
	Given []string
}

// notOptions are the fields that every edit states.
var notOptions = []string{"Account", "Meter", "Period", "Last", "Limit", "Reason"}

// Keep returns the stored quota with only the given options changed.
func (e Edit) Keep(stored kind.QuotaBody) kind.QuotaBody {
	return e.visitOmitted(stored, func(_ string, old, next reflect.Value) { next.Set(old) })
}

// Drops returns a warning for each option of the stored quota that Body removes without stating it.
func (e Edit) Drops(stored kind.QuotaBody, m Meter) (warnings []string) {
	e.visitOmitted(stored, func(name string, old, _ reflect.Value) {
		warnings = append(warnings, "this also removes "+describeOption(name, reflect.Indirect(old).Interface(), m))
	})
	return warnings
}

// visitOmitted calls visit for each option that is not given and differs. It returns Body as visit left it.
func (e Edit) visitOmitted(stored kind.QuotaBody, visit func(name string, old, next reflect.Value)) kind.QuotaBody {
	body := e.Body
	stored.Carry, body.Carry = new(*cmp.Or(stored.Carry, new(kind.Carry))), new(*cmp.Or(body.Carry, new(kind.Carry)))
	var walk func(prefix string, old, next reflect.Value)
	walk = func(prefix string, old, next reflect.Value) {
		for i := range old.NumField() {
			name, from, to := prefix+old.Type().Field(i).Name, old.Field(i), next.Field(i)
			switch {
			case slices.Contains(notOptions, name), slices.Contains(e.Given, name), from.IsZero(), reflect.DeepEqual(from.Interface(), to.Interface()):
			case reflect.Indirect(from).Kind() == reflect.Struct && !to.IsZero():
				walk(name+".", reflect.Indirect(from), reflect.Indirect(to))
			default:
				visit(name, from, to)
			}
		}
	}
	walk("", reflect.ValueOf(stored), reflect.ValueOf(&body).Elem())
	if *body.Carry == (kind.Carry{}) {
		body.Carry = nil
	}
	return body
}

// optionPhrases word the options for people. One that is missing here is named by its field.
var optionPhrases = map[string]string{
	"Mode":       "the mode %s, so the limit blocks",
	"Anchor":     "the anchor on day %s",
	"Thresholds": "the alerts at %s",
	"Until":      "the end of observing at %s",
	"Burst":      "the burst of %s",
	"Each":       "the limit of %s for each account below, such as a workload's customers",
	"Carry.Min":  "the carry-over of at least %s",
	"Carry.Max":  "the carry-over of up to %s",
	"Beyond":     "the %s that a lease holder may overspend",
}

func describeOption(name string, value any, m Meter) string {
	text := fmt.Sprint(value)
	switch v := value.(type) {
	case uint64:
		text = m.Format(v)
	case int64:
		text = formatTime(v)
	case []uint16:
		text = strings.ReplaceAll(strings.Trim(text, "[]"), " ", "%, ") + "%"
	}
	return fmt.Sprintf(cmp.Or(optionPhrases[name], "the option "+strings.ToLower(name)+" %s"), text)
}
