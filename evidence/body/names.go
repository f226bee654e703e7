package body

import (
	"reflect"
	"strconv"
	"strings"
	"unicode"
)

// field is a field of a body's type: its key in CBOR, its name in JSON, and its own type.
type field struct {
	key  int64
	name string
	typ  reflect.Type
}

// fieldsOf returns the fields of a struct that is a map with integer keys in CBOR, nil for any other type.
func fieldsOf(t reflect.Type) (out []field) {
	if t = plain(t); t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		key, options, _ := strings.Cut(f.Tag.Get("cbor"), ",")
		n, err := strconv.ParseInt(key, 10, 64)
		if err != nil || !strings.Contains(options, "keyasint") {
			continue
		}
		out = append(out, field{n, snake(f.Name), f.Type})
	}
	return out
}

// elemOf returns the type of what a list or a map holds, nil if t is neither.
func elemOf(t reflect.Type) reflect.Type {
	if t = plain(t); t == nil || t.Kind() != reflect.Slice && t.Kind() != reflect.Array && t.Kind() != reflect.Map {
		return nil
	}
	return t.Elem()
}

func plain(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// snake writes a Go name as JSON has it: ClientTime is client_time, LedgerID ledger_id.
func snake(name string) string {
	var b strings.Builder
	runes := []rune(name)
	for i, r := range runes {
		if unicode.IsUpper(r) && i > 0 && (!unicode.IsUpper(runes[i-1]) || i+1 < len(runes) && unicode.IsLower(runes[i+1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
