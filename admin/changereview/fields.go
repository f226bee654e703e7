package changereview

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// field is one value of an event.
type field struct{ name, value string }

// earliestTime tells times in nanoseconds from counts and durations. It is in 1973.
const earliestTime = 1e17

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// walker lists every value of a body that is set. It follows the body's type, so that a new field
// cannot be left out.
type walker struct {
	*describer
	event  *event
	fields []field
}

type removedLimit struct {
	Account nhi.ID
	Meter   string
	Period  meterkind.Period
	Reason  string
}

type lostUsage struct {
	Events     int
	Quantities map[string]uint64
}

// fields lists an event's body, its addenda and the account that it names.
func (d *describer) fields(e *event) ([]field, error) {
	w := &walker{describer: d, event: e}
	switch b := e.body.(type) {
	case *oversight.PublishBody: // the console shows a policy as a difference of texts
	case *meterkind.QuotaBody:
		if b.Mode == meterkind.Remove { // its limit of 0 means nothing
			w.walk("", reflect.ValueOf(removedLimit{b.Account, b.Meter, b.Period, b.Reason}), unit{})
		} else {
			w.walk("", reflect.ValueOf(b), unit{})
		}
	case *lost.UsageBody: // its events are encoded
		w.walk("", reflect.ValueOf(lostUsage{len(b.Events), b.Totals()}), unit{})
	case *registry.AssignLinkBody:
		link, err := registry.DecodeLink(b.Body)
		if err != nil {
			return nil, err
		}
		w.walk("", reflect.ValueOf(link), unit{})
		w.walk("Continues", reflect.ValueOf(b.Continues), unit{})
	default:
		w.walk("", reflect.ValueOf(b), unit{})
	}
	if err := w.addenda(); err != nil {
		return nil, err
	}
	if account := e.Account; !account.IsZero() && account != d.state.Tenant().ID {
		if label := d.label(account); !slices.ContainsFunc(w.fields, func(f field) bool { return f.value == label }) {
			w.add("Account", label)
		}
	}
	return w.fields, nil
}

// check returns the error that fields would, without reading the names that the body refers to.
func (d *describer) check(e *event) error {
	if b, ok := e.body.(*registry.AssignLinkBody); ok {
		if _, err := registry.DecodeLink(b.Body); err != nil {
			return err
		}
	}
	return (&walker{describer: d, event: e}).addenda()
}

func (w *walker) addenda() error {
	for _, a := range w.event.Addenda {
		if err := w.addendum(a.Data); err != nil {
			return err
		}
	}
	return nil
}

func (w *walker) add(name, value string) { w.fields = append(w.fields, field{name, value}) }

func (w *walker) walk(name string, v reflect.Value, u unit) {
	if v.IsZero() && v.Kind() != reflect.Struct {
		return
	}
	if text, ok := w.scalar(v); ok {
		w.add(name, text)
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		w.walk(name, v.Elem(), u)
	case reflect.Struct:
		w.walkStruct(name, v, u)
	case reflect.Map:
		values := make(map[string]reflect.Value)
		for iter := v.MapRange(); iter.Next(); {
			values[fmt.Sprint(iter.Key())] = iter.Value()
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if text, ok := w.scalar(values[key]); ok { // a zero in a map means something
				w.add(join(name, key), text)
			} else {
				w.walk(join(name, key), values[key], u)
			}
		}
	default:
		w.walkList(name, v, u)
	}
}

func (w *walker) walkStruct(name string, v reflect.Value, u unit) {
	u = w.unitOf(v, u)
	for f, value := range v.Fields() {
		if !f.IsExported() {
			continue
		}
		label := join(name, fieldLabel(f.Name))
		var measured string
		if number := reflect.Indirect(value); number.IsValid() && number.CanUint() {
			measured, _ = w.measure(v.Type(), f.Name, number.Uint(), u)
		}
		switch {
		case measured != "":
			if !value.IsZero() || f.Name == "Limit" || f.Name == "Amount" { // a limit of 0 forbids everything
				w.add(label, measured)
			}
		case f.Name == "DaysToPay" && !value.IsNil(): // 0 means at once
			w.add(label, fmt.Sprint(value.Elem()))
		case f.Name == "Quantities" && value.Type() == reflect.TypeFor[map[string]uint64]():
			quantities := value.Interface().(map[string]uint64)
			for _, meter := range slices.Sorted(maps.Keys(quantities)) {
				w.add(join(label, meter), w.amount(quantities[meter], unit{meter: meter}))
			}
		case v.Type() == reflect.TypeFor[registry.RegisterBody]() && f.Name == "Possession": // the key's signature of this event
		case v.Type() == reflect.TypeFor[registry.Link]() && value.Kind() == reflect.Int64:
			w.add(label, timeText(time.UnixMilli(value.Int())))
		case v.Type() == reflect.TypeFor[registry.Link]() && slices.Contains([]string{"V", "Ledger", "Tenant", "Nonce"}, f.Name):
			// The ledger accepts only one value for these, or the value is random.
		case !w.isAddendum(value):
			w.walk(label, value, u)
		}
	}
}

// isAddendum reports whether a value is the digest of an addendum, which is shown instead.
func (w *walker) isAddendum(v reflect.Value) bool {
	digest, ok := v.Interface().(nhi.Digest)
	return ok && slices.ContainsFunc(w.event.Addenda, func(a nhi.Addendum) bool { return nhi.AddendumDigest(a) == digest })
}

func (w *walker) walkList(name string, v reflect.Value, u unit) {
	var texts []string
	for i := range v.Len() {
		text, ok := w.scalar(v.Index(i))
		if !ok {
			w.walk(name+" "+strconv.Itoa(i+1), v.Index(i), u)
		} else if strings.ContainsAny(text, `,"`) || text == "" {
			texts = append(texts, strconv.Quote(text))
		} else {
			texts = append(texts, text)
		}
	}
	if len(texts) > 0 {
		w.add(name, strings.Join(texts, ", "))
	}
}

// scalar formats a value that has no parts.
func (w *walker) scalar(v reflect.Value) (string, bool) {
	switch x := v.Interface().(type) {
	case nhi.ID:
		return w.label(x), true
	case nhi.Digest:
		return w.digestLabel(x), true
	case nhi.LinkID:
		return w.linkLabel(x), true
	case []byte:
		return fmt.Sprintf("%d bytes with the SHA-256 %.8x", len(x), sha256.Sum256(x)), true
	case bool:
		return either(x, "yes", "no"), true
	case string:
		if text, ok := strings.CutPrefix(x, "account:"); ok { // a delegation's resource
			if id, err := nhi.ParseID(text); err == nil {
				return "account:" + w.label(id), true
			}
		}
		return x, true
	case int64:
		if x == math.MaxInt64 {
			return "never", true
		} else if x >= earliestTime {
			return timeText(time.Unix(0, x)), true
		}
	case fmt.Stringer:
		return x.String(), v.Kind() != reflect.Struct && v.Kind() != reflect.Pointer
	}
	if v.Kind() == reflect.Array && v.Type().Elem().Kind() == reflect.Uint8 {
		return fmt.Sprintf("%x", v.Interface()), true
	}
	return fmt.Sprint(v.Interface()), v.CanInt() || v.CanUint() || v.CanFloat() || v.Kind() == reflect.String
}

// fieldLabel turns a name such as TopUpBelow into "Top up below".
func fieldLabel(name string) string {
	if name == "Each" {
		return "Limit of each account below"
	}
	words := strings.Fields(wordStart().ReplaceAllString(name, "$1 $2"))
	for i, word := range words {
		if i == 0 {
			first, size := utf8.DecodeRuneInString(word)
			words[i] = string(unicode.ToUpper(first)) + word[size:]
		} else if word != strings.ToUpper(word) {
			words[i] = strings.ToLower(word)
		}
	}
	return strings.Join(words, " ")
}

func join(outer, inner string) string {
	if outer == "" {
		return inner
	}
	return outer + " / " + inner
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }
