package canon

import (
	"bytes"
	"encoding"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/fxamacker/cbor/v2"
)

// This file decodes common types in one pass. The general path decodes with the library and encodes
// the result again to compare it, which costs several times as much.
//
// The general path defines what is valid and produces every error. A direct decoder may decline any
// input, but must never accept one that the general path refuses, or give it another value.

// directFunc decodes the next item, which has passed Check, into a zero value. It returns false to decline.
type directFunc func(r *Reader, v reflect.Value) bool

const (
	// emptyItems are the encodings of the values that omitempty omits.
	emptyItems = "\x00\x40\x60\x80\xa0\xf4\xf6"
	// maxDirectElements is below the library's limits for arrays and maps.
	maxDirectElements = 4096
)

var (
	directFuncs sync.Map // reflect.Type → directFunc

	customCodecs = []reflect.Type{
		reflect.TypeFor[cbor.Marshaler](), reflect.TypeFor[cbor.Unmarshaler](),
		reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler](),
	}
)

// decodeDirect leaves v unchanged if it returns false.
func decodeDirect(b []byte, v reflect.Value) bool {
	if !v.IsZero() {
		return false
	}
	decode, ok := directFuncs.Load(v.Type())
	if !ok {
		decode, _ = directFuncs.LoadOrStore(v.Type(), compile(v.Type(), nil))
	}
	if !decode.(directFunc)(&Reader{buf: b}, v) {
		v.SetZero()
		return false
	}
	return true
}

func decline(*Reader, reflect.Value) bool { return false }

func hasCustomCodec(t reflect.Type) bool {
	return slices.ContainsFunc(customCodecs, reflect.PointerTo(t).Implements)
}

// compile returns the decoder of a type. outer has the types that contain it.
func compile(t reflect.Type, outer []reflect.Type) directFunc {
	if hasCustomCodec(t) || slices.Contains(outer, t) {
		return decline
	}
	outer = append(outer, t)
	switch t.Kind() {
	case reflect.Bool:
		return func(r *Reader, v reflect.Value) bool {
			b, err := r.Bool()
			v.SetBool(b)
			return err == nil
		}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return func(r *Reader, v reflect.Value) bool {
			n, err := r.Uint()
			v.SetUint(n)
			return err == nil && !v.OverflowUint(n)
		}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return func(r *Reader, v reflect.Value) bool {
			n, err := r.Int()
			v.SetInt(n)
			return err == nil && !v.OverflowInt(n)
		}
	case reflect.String:
		return func(r *Reader, v reflect.Value) bool {
			b, err := r.str(majorText)
			v.SetString(string(b))
			return err == nil
		}
	case reflect.Array:
		if t.Elem() == reflect.TypeFor[byte]() {
			return func(r *Reader, v reflect.Value) bool { return r.Fixed(v.Bytes()) == nil }
		}
	case reflect.Pointer:
		elem := compile(t.Elem(), outer)
		return func(r *Reader, v reflect.Value) bool {
			v.Set(reflect.New(t.Elem()))
			return elem(r, v.Elem())
		}
	case reflect.Slice:
		return compileSlice(t, outer)
	case reflect.Map:
		if t.Key().Kind() == reflect.String {
			return compileMap(t, outer)
		}
	case reflect.Struct:
		return compileStruct(t, outer)
	}
	return decline
}

func compileSlice(t reflect.Type, outer []reflect.Type) directFunc {
	if t.Elem().Kind() == reflect.Uint8 {
		return func(r *Reader, v reflect.Value) bool {
			b, err := r.Bytes()
			v.SetBytes(slices.Clip(bytes.Clone(b)))
			return err == nil
		}
	}
	elem := compile(t.Elem(), outer)
	return func(r *Reader, v reflect.Value) bool {
		n, err := r.Array()
		if err != nil || n > maxDirectElements {
			return false
		}
		v.Set(reflect.MakeSlice(t, n, n))
		for i := range n {
			if !elem(r, v.Index(i)) {
				return false
			}
		}
		return true
	}
}

func compileMap(t reflect.Type, outer []reflect.Type) directFunc {
	decodeKey, decodeElem := compile(t.Key(), outer), compile(t.Elem(), outer)
	return func(r *Reader, v reflect.Value) bool {
		n, err := r.Map()
		if err != nil || n > maxDirectElements {
			return false
		}
		v.Set(reflect.MakeMapWithSize(t, n))
		key, elem := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		for range n {
			if elem.SetZero(); !decodeKey(r, key) || !decodeElem(r, elem) {
				return false
			}
			v.SetMapIndex(key, elem)
		}
		return true
	}
}

type directField struct {
	key       []byte // encoded
	index     int
	decode    directFunc
	omitEmpty bool
	omitZero  bool
}

// compileField accepts the tags "N,keyasint", with omitempty or omitzero if that omits the zero value.
func compileField(sf reflect.StructField, outer []reflect.Type) (f directField, ok bool) {
	name, options, _ := strings.Cut(sf.Tag.Get("cbor"), ",")
	key, err := strconv.ParseUint(name, 10, 16)
	if err != nil || !sf.IsExported() || sf.Anonymous || hasCustomCodec(sf.Type) {
		return f, false
	}
	f = directField{key: AppendUint(nil, key), index: sf.Index[0], decode: compile(sf.Type, outer)}
	switch kind := sf.Type.Kind(); options {
	case "keyasint":
		ok = true
	case "keyasint,omitempty":
		f.omitEmpty, ok = true, kind != reflect.Array && kind != reflect.Struct && kind != reflect.Interface
	case "keyasint,omitzero":
		f.omitZero, ok = true, kind != reflect.Pointer && kind != reflect.Interface && isZero(reflect.New(sf.Type).Elem())
	}
	return f, ok
}

// isZero applies omitzero's rule to an addressable value.
func isZero(v reflect.Value) bool {
	if z, ok := v.Addr().Interface().(interface{ IsZero() bool }); ok {
		return z.IsZero()
	}
	return v.IsZero()
}

func compileStruct(t reflect.Type, outer []reflect.Type) directFunc {
	var fields []directField
	for sf := range t.Fields() {
		f, ok := compileField(sf, outer)
		if !ok || slices.ContainsFunc(fields, func(other directField) bool { return bytes.Equal(other.key, f.key) }) {
			return decline
		}
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b directField) int { return bytes.Compare(a.key, b.key) })
	return func(r *Reader, v reflect.Value) bool {
		left, err := r.Map()
		if err != nil {
			return false
		}
		for i := range fields {
			f := &fields[i]
			if left == 0 || !bytes.HasPrefix(r.buf[r.off:], f.key) {
				if !f.omitEmpty && !f.omitZero {
					return false
				}
				continue
			}
			left--
			r.off += len(f.key)
			if f.omitEmpty && strings.IndexByte(emptyItems, r.buf[r.off]) >= 0 {
				return false
			}
			if value := v.Field(f.index); !f.decode(r, value) || f.omitZero && isZero(value) {
				return false
			}
		}
		return left == 0
	}
}
