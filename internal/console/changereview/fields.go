package changereview

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/internal/oversight/channel"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// field is one value of an event.
type field struct{ name, value string }

// amountFields are in the unit of the nearest meter, or in the smallest unit of a currency.
var amountFields = []string{
	"Amount", "Beyond", "Burst", "By", "Each", "Excess", "Limit", "Max", "Min", "Over", "Price", "RolloverMax", "TopUpBelow", "TopUpTo", "Total",
}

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

// unit is what amounts are counted in.
type unit struct{ meter, currency string }

// fields lists an event's body, its addenda and the account that it names.
func (d *describer) fields(e *event) ([]field, error) {
	w := &walker{describer: d, event: e}
	switch b := e.body.(type) {
	case *oversight.PublishBody: // the console shows a policy as a difference of texts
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
	for _, a := range e.Addenda {
		if err := w.addendum(a.Data); err != nil {
			return nil, err
		}
	}
	if account := e.Account; !account.IsZero() && account != d.state.Tenant().ID {
		if label := d.label(account); !slices.ContainsFunc(w.fields, func(f field) bool { return f.value == label }) {
			w.add("Account", label)
		}
	}
	return w.fields, nil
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
	if f := v.FieldByName("Meter"); f.Kind() == reflect.String {
		u = unit{meter: f.String()}
	} else if f := v.FieldByName("Currency"); f.Kind() == reflect.String {
		u = unit{currency: f.String()}
	} else if f := v.FieldByName("Customer"); f.IsValid() {
		if c, _, ok := customer.LookupCustomer(w.state.View, f.Interface().(nhi.ID), w.state.NextIndex()); ok {
			u = unit{currency: c.Currency}
		}
	}
	for f, value := range v.Fields() {
		if !f.IsExported() {
			continue
		}
		label := join(name, fieldLabel(f.Name))
		number := reflect.Indirect(value)
		switch {
		case number.Kind() == reflect.Uint64 && slices.Contains(amountFields, f.Name):
			if !value.IsZero() || f.Name == "Limit" || f.Name == "Amount" { // a limit of 0 forbids everything
				w.add(label, w.amount(number.Uint(), u))
			}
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
	case []byte:
		return fmt.Sprintf("%d bytes with the SHA-256 %.8x", len(x), sha256.Sum256(x)), true
	case bool:
		return map[bool]string{true: "yes", false: "no"}[x], true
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

func (w *walker) amount(n uint64, u unit) string {
	if currency, ok := money.Currency(u.meter); ok {
		return money.Format(n, currency)
	}
	if u.meter != "" {
		if d, ok := catalog.Lookup(w.state.View, u.meter, w.state.NextIndex()); ok && d.Scale > 0 {
			return fmt.Sprintf("%d (in units of 10^-%d %s)", n, d.Scale, d.Unit)
		}
		return strconv.FormatUint(n, 10)
	}
	if u.currency != "" {
		return price.Major(n, u.currency).Fixed(price.CurrencyPlaces(u.currency)) + " " + u.currency
	}
	return fmt.Sprintf("%d (in the smallest unit of the currency)", n)
}

// addendum lists an addendum's fields if it is a JSON object, and otherwise its text.
func (w *walker) addendum(data []byte) error {
	if w.event.Kind == outbox.KindSet {
		return w.channelConfig(data)
	}
	var object map[string]any
	if json.Unmarshal(data, &object) != nil {
		w.add("Text", strings.ToValidUTF8(string(data), "\uFFFD"))
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		w.walk(fieldLabel(strings.ReplaceAll(key, "_", " ")), reflect.ValueOf(object).MapIndex(reflect.ValueOf(key)), unit{})
	}
	return nil
}

// channelConfig lists a channel's settings, and which secrets it has.
func (w *walker) channelConfig(data []byte) error {
	var c channel.Config
	if json.Unmarshal(data, &c) != nil {
		return fmt.Errorf("the configuration of a %s event is not valid", outbox.KindSet) // the cause could quote a secret
	}
	w.walk("", reflect.ValueOf(c.Settings), unit{})
	if u, err := url.Parse(c.Secrets.WebhookURL); err == nil && u.Host != "" {
		w.add("Host of the webhook", u.Host)
	}
	for f, value := range reflect.ValueOf(c.Secrets).Fields() {
		if !value.IsZero() {
			w.add(fieldLabel(f.Name), "(a secret, not shown or compared)")
		}
	}
	return nil
}

// fieldLabel turns a name such as TopUpBelow into "Top up below".
func fieldLabel(name string) string {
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
