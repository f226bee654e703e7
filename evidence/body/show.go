package body

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"strconv"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// exactInJSON is the largest number that every reader of JSON reads exactly; larger ones are written as text.
const exactInJSON = 1 << 53

// FromCBOR turns the body of a kind's event into what JSON can say: bytes are "hex:…", ids (16 bytes) "id:…". Canonical CBOR that is no body of
// the kind is shown as well, with numbers for what has no name.
func FromCBOR(kind string, b []byte) (any, error) {
	if err := canon.Check(b); err != nil {
		return nil, err
	}
	r := canon.NewReader(b)
	return show(b, &r, TypeOf(kind))
}

// show reads one item, as a value of type t, which may be nil.
func show(b []byte, r *canon.Reader, t reflect.Type) (any, error) {
	switch b[r.Offset()] >> 5 {
	case 0:
		n, err := r.Uint()
		if n > exactInJSON {
			return strconv.FormatUint(n, 10), err
		}
		return n, err
	case 1:
		return r.Int()
	case 2:
		s, err := r.Bytes()
		if len(s) == len(nhi.ID{}) {
			return "id:" + nhi.ID(s).String(), err
		}
		return "hex:" + hex.EncodeToString(s), err
	case 3:
		s, err := r.Text()
		return string(s), err
	case 4:
		n, err := r.Array()
		if err != nil {
			return nil, err
		}
		list := make([]any, n)
		for i := range list {
			if list[i], err = show(b, r, elemOf(t)); err != nil {
				return nil, err
			}
		}
		return list, nil
	case 5:
		return showMap(b, r, t)
	}
	if b[r.Offset()] == 0xf6 { // null
		_, err := r.Item(canon.Limits{})
		return nil, err
	}
	return r.Bool()
}

func showMap(b []byte, r *canon.Reader, t reflect.Type) (any, error) {
	n, err := r.Map()
	if err != nil {
		return nil, err
	}
	fields := fieldsOf(t)
	m := make(map[string]any, n)
	for range n {
		k, err := show(b, r, nil)
		if err != nil {
			return nil, err
		}
		key, typ := fmt.Sprint(k), elemOf(t)
		for _, f := range fields {
			if key == strconv.FormatInt(f.key, 10) {
				key, typ = f.name, f.typ
				break
			}
		}
		if m[key], err = show(b, r, typ); err != nil {
			return nil, err
		}
	}
	return m, nil
}
