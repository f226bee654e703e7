package body

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// FromJSON turns a JSON object into the body of a kind's event, in canonical CBOR. Fields go by their names or their numbers; "hex:…" and
// "id:…" are bytes. Whether the body is one that the kind takes is for the ledger to say.
func FromJSON(kind string, text []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("body is not JSON: %w", err)
	}
	if _, ok := v.(map[string]any); !ok {
		return nil, errors.New("body is not a JSON object")
	}
	out, err := appendValue(nil, v, TypeOf(kind))
	if err == nil {
		err = canon.Check(out)
	}
	if err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	return out, nil
}

// appendValue appends a value of type t, which may be nil: then it is what it looks like.
func appendValue(b []byte, v any, t reflect.Type) ([]byte, error) {
	switch v := v.(type) {
	case bool:
		return canon.AppendBool(b, v), nil
	case json.Number:
		return appendNumber(b, v.String())
	case string:
		return appendText(b, v, t)
	case []any:
		b = canon.AppendArray(b, len(v))
		var err error
		for _, e := range v {
			if b, err = appendValue(b, e, elemOf(t)); err != nil {
				return nil, err
			}
		}
		return b, nil
	case map[string]any:
		return appendObject(b, v, t)
	}
	return nil, errors.New("null has no place in a body")
}

func appendNumber(b []byte, s string) ([]byte, error) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return canon.AppendInt(b, n), nil
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%s is not a whole number of 64 bits", s)
	}
	return canon.AppendUint(b, n), nil
}

func appendText(b []byte, s string, t reflect.Type) ([]byte, error) {
	if t = plain(t); t != nil {
		switch {
		case t.Kind() == reflect.String:
			return canon.AppendText(b, s), nil
		case t.Kind() >= reflect.Int && t.Kind() <= reflect.Uint64: // too large for some readers of JSON
			return appendNumber(b, s)
		}
	}
	if h, ok := strings.CutPrefix(s, "hex:"); ok {
		raw, err := hex.DecodeString(h)
		if err != nil {
			return nil, fmt.Errorf("%q is not hexadecimal", s)
		}
		return canon.AppendBytes(b, raw), nil
	}
	if i, ok := strings.CutPrefix(s, "id:"); ok {
		id, err := nhi.ParseID(i)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", s, err)
		}
		return canon.AppendBytes(b, id[:]), nil
	}
	return canon.AppendText(b, s), nil
}

// appendObject appends a map. Where no type says otherwise, its keys are integers if all of them look like integers.
func appendObject(b []byte, m map[string]any, t reflect.Type) ([]byte, error) {
	type pair struct{ key, value []byte }
	fields := fieldsOf(t)
	integers := fields != nil
	if !integers && elemOf(t) == nil {
		integers = true
		for k := range m {
			_, err := strconv.ParseInt(k, 10, 64)
			integers = integers && err == nil
		}
	}
	pairs := make([]pair, 0, len(m))
	for k, v := range m {
		p, typ := pair{key: canon.AppendText(nil, k)}, elemOf(t)
		if integers {
			n, of, err := keyOf(k, fields)
			if err != nil {
				return nil, err
			}
			p.key, typ = canon.AppendInt(nil, n), of
		}
		var err error
		if p.value, err = appendValue(nil, v, typ); err != nil {
			return nil, err
		}
		pairs = append(pairs, p)
	}
	slices.SortFunc(pairs, func(x, y pair) int { return bytes.Compare(x.key, y.key) })
	b = canon.AppendMap(b, len(pairs))
	for _, p := range pairs {
		b = append(append(b, p.key...), p.value...)
	}
	return b, nil
}

// keyOf finds the number of a field by its name or number, and its type.
func keyOf(key string, fields []field) (int64, reflect.Type, error) {
	n, err := strconv.ParseInt(key, 10, 64)
	names := make([]string, len(fields))
	for i, f := range fields {
		if f.name == key || err == nil && f.key == n {
			return f.key, f.typ, nil
		}
		names[i] = f.name
	}
	if err != nil {
		return 0, nil, fmt.Errorf("there is no field %q here: the fields are %s", key, strings.Join(names, ", "))
	}
	return n, nil, nil
}
