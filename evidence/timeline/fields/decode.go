// Package fields converts the CBOR of event bodies and results to JSON values with named fields.
package fields

import (
	"encoding/hex"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger"
	logupdate "github.com/creto-systems/creto/ledger/update"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

type object = map[string]any

const (
	// maxBinary is the longest byte string that is shown. Longer ones are keys and signatures.
	maxBinary = 64
	// maxExact is the largest integer that every JSON parser reads exactly.
	maxExact = 1 << 53
)

// A converter turns a decoded CBOR value into a JSON value, or into nil to leave it out.
type converter func(v any) any

type fieldID struct {
	of   reflect.Type
	name string
}

func fieldOf[T any](name string) fieldID { return fieldID{reflect.TypeFor[T](), name} }

// specialField returns the converter of a field whose Go type does not tell its meaning, or nil.
func specialField(f fieldID) converter {
	switch f {
	case fieldOf[oversight.Action]("Parameters"), fieldOf[oversight.DecideBody]("Parameters"),
		fieldOf[oversight.StandingBody]("Equal"), fieldOf[oversight.StandingBody]("AtMost"):
		return parameters
	case fieldOf[oversight.PublishBody]("Chains"):
		return embedded[[]oversight.Chain]
	case fieldOf[registry.RegisterLinkBody]("Body"), fieldOf[registry.AssignLinkBody]("Body"):
		return embedded[registry.Link]
	case fieldOf[ledger.SignedContinuation]("Statement"):
		return embedded[ledger.Continuation]
	case fieldOf[ledger.SignedSkip]("Statement"):
		return embedded[ledger.Skip]
	case fieldOf[logupdate.Signed]("Manifest"):
		return embedded[logupdate.Manifest]
	case fieldOf[ledger.FlaggedDetail]("Refusal"):
		return embedded[registry.Refusal]
	case fieldOf[registry.Link]("NotBefore"), fieldOf[registry.Link]("Expires"):
		return timestamp(time.UnixMilli)
	case fieldOf[oversight.EnrollBody]("Invitation"), fieldOf[oversight.Actor]("Assertion"), fieldOf[ledger.FlaggedDetail]("Detail"):
		return func(any) any { return nil }
	case fieldOf[message.PrekeysBody]("Keys"): // only their number
		return func(v any) any {
			keys, _ := v.([]any)
			return len(keys)
		}
	}
	return nil
}

// isTimestamp reports whether a field holds Unix nanoseconds.
func isTimestamp(of reflect.Type, f reflect.StructField) bool {
	switch f.Name {
	case "CompleteBy", "CompromisedSince", "Created", "Deadline", "End", "Expires", "NotAfter", "NotBefore",
		"OverlapUntil", "ReportBy", "ResetsAt", "StartBy", "Until":
		return f.Type.Kind() == reflect.Int64
	case "Cutoff", "Prepared", "Resumed":
		return of == reflect.TypeFor[ledger.Restore]()
	case "Sent":
		return of == reflect.TypeFor[meter.CallSettleBody]()
	case "Time": // Stripe's times are in seconds
		return f.Type.Kind() == reflect.Int64 && of.PkgPath() != reflect.TypeFor[meter.Refusal]().PkgPath()
	}
	return false
}

// enumNames names the values of the enumerations that have no String method.
var enumNames = map[reflect.Type]map[int64]string{
	reflect.TypeFor[ledger.MemberOp]():       {1: "add", 2: "promote", 3: "remove"},
	reflect.TypeFor[ledger.ContinueHow]():    {1: "restored", 2: "recovered"},
	reflect.TypeFor[oversight.Result]():      {1: "executed", 2: "failed"},
	reflect.TypeFor[registry.EvidenceKind](): {1: "composite_key"},
	reflect.TypeFor[registry.ObjectClass]():  {1: "event", 2: "delegation", 3: "approval", 4: "policy", 5: "attestation", 6: "node", 7: "key"},
	reflect.TypeFor[registry.Role]():         {1: "voter", 2: "sandbox"},
	reflect.TypeFor[registry.Window]():       {1: "hour", 2: "day", 3: "week", 4: "month", 5: "total"},
	reflect.TypeFor[webauthn.Algorithm]():    {-7: "ES256", -8: "EdDSA", -257: "RS256"},
}

// Decode converts CBOR to JSON values. Only the type t decides what a value means. A refused event
// can have any body, so whatever does not fit the type is left out.
func Decode(data []byte, t reflect.Type) any {
	var v any
	if t == nil || canon.Check(data) != nil || cbor.Unmarshal(data, &v) != nil {
		return nil
	}
	return readable(v, t)
}

func readable(v any, t reflect.Type) any {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	sequence := t.Kind() == reflect.Slice || t.Kind() == reflect.Array
	switch v := v.(type) {
	case bool, string:
		if reflect.TypeOf(v).Kind() == t.Kind() {
			return v
		}
	case uint64, int64:
		return number(reflect.ValueOf(v), t)
	case []byte:
		if sequence && t.Elem().Kind() == reflect.Uint8 {
			return byteString(v, t)
		}
	case []any:
		if sequence {
			return list(v, t.Elem())
		}
	case map[any]any:
		return members(v, t)
	}
	return nil
}

func number(n reflect.Value, t reflect.Type) any {
	typed := reflect.New(t).Elem()
	if !typed.CanInt() && !typed.CanUint() {
		return nil
	}
	typed.Set(n.Convert(t))
	signed := typed.Convert(reflect.TypeFor[int64]()).Int()
	negative := typed.CanInt() && signed < 0
	if !typed.Convert(n.Type()).Equal(n) || negative != n.CanInt() { // out of range
		return nil
	}
	if s, ok := typed.Interface().(fmt.Stringer); ok {
		return s.String()
	}
	if name, ok := enumNames[t][signed]; ok {
		return name
	}
	if n.CanUint() && n.Uint() > maxExact || negative && signed < -maxExact {
		return fmt.Sprint(n.Interface())
	}
	return n.Interface()
}

func byteString(b []byte, t reflect.Type) any {
	switch {
	case t.Elem() != reflect.TypeFor[byte](): // CBOR stores a list of roles or classes as bytes
		items := make([]any, len(b))
		for i, n := range b {
			items[i] = uint64(n)
		}
		return list(items, t.Elem())
	case len(b) == 0, len(b) > maxBinary, t.Kind() == reflect.Array && (len(b) != t.Len() || strings.Trim(string(b), "\x00") == ""):
		return nil
	case t == reflect.TypeFor[nhi.ID]():
		return nhi.ID(b).String()
	}
	return hex.EncodeToString(b)
}

// list keeps a null for an item that is left out, because positions can have a meaning.
func list(items []any, t reflect.Type) []any {
	out := make([]any, len(items))
	for i, item := range items {
		out[i] = readable(item, t)
	}
	return out
}

func members(m map[any]any, t reflect.Type) any {
	out := object{}
	set := func(name string, v any) {
		if v != nil {
			out[name] = v
		}
	}
	switch t.Kind() {
	case reflect.Map:
		for key, v := range m {
			if name := readable(key, t.Key()); name != nil {
				set(fmt.Sprint(name), readable(v, t.Elem()))
			}
		}
	case reflect.Struct:
		for _, f := range fieldsOf(t) {
			set(f.name, f.convert(m[f.key]))
		}
		if t == reflect.TypeFor[oversight.Action]() && out["arguments"] != nil {
			delete(out, "parameters") // {} would read as an action without arguments
		}
	default:
		return nil
	}
	return out
}

type field struct {
	key     uint64
	name    string
	convert converter
}

var (
	fieldCache sync.Map // reflect.Type to []field
	wordStart  = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-z])`)
)

// fieldsOf returns the CBOR fields of a struct, with their names in snake case.
func fieldsOf(t reflect.Type) (fields []field) {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.([]field)
	}
	for _, f := range reflect.VisibleFields(t) {
		tag, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
		key, err := strconv.ParseUint(tag, 10, 64)
		if err != nil {
			continue
		}
		convert := specialField(fieldID{t, f.Name})
		if convert == nil && isTimestamp(t, f) {
			convert = timestamp(func(ns int64) time.Time { return time.Unix(0, ns) })
		} else if convert == nil {
			convert = func(v any) any { return readable(v, f.Type) }
		}
		fields = append(fields, field{key, strings.ToLower(wordStart.ReplaceAllString(f.Name, "$1${3}_$2$4")), convert})
	}
	fieldCache.Store(t, fields)
	return fields
}

// embedded converts a byte string that holds the CBOR of a T.
func embedded[T any](v any) any {
	b, _ := v.([]byte)
	return Decode(b, reflect.TypeFor[T]())
}

// parameters converts a byte string that holds an action's parameters as JSON.
func parameters(v any) any {
	b, _ := v.([]byte)
	p, err := oversight.ParseParameters(b)
	if err != nil {
		return nil
	}
	return p
}

// timestamp leaves out the values that mean "never".
func timestamp(toTime func(int64) time.Time) converter {
	return func(v any) any {
		n, _ := v.(uint64)
		if n == 0 || n >= math.MaxInt64 {
			return nil
		}
		return toTime(int64(n)).UTC().Format(time.RFC3339Nano)
	}
}
