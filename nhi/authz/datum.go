package authz

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/cedar-policy/cedar-go/types"
)

// The work that one decision may spend on the context. A unit is roughly one byte that is read.
const (
	maxWork   = 64 << 20
	valueWork = 64 // of each member or element
)

const decimalDigits = 4 // after the point of a Cedar decimal

var (
	errTooMuchWork = errors.New("the arguments are too large for the policies that read them")
	errInexact     = errors.New("the value has no exact form in Cedar")
	errNotDecimal  = errors.New("the value is not a decimal with at most four digits after the point")
)

// A datum is a part of the context. It starts as one of json, value, derive or cedar.
type datum struct {
	json   []byte
	value  Value
	derive func(*Request) (Value, bool)

	members map[string]*datum // of a record, once it has been opened
	cedar   types.Value       // once it has been read whole
	work    int64             // of one operation on cedar

	unambiguous bool // unambiguousMember has checked it
}

func (d *datum) isRecord() bool {
	return d.value.kind == kindRecord || len(d.json) > 0 && d.json[0] == '{'
}

func (d *datum) isSet() bool { return d.value.kind == kindSet || len(d.json) > 0 && d.json[0] == '[' }

// scalar returns an integer, string or boolean, and the zero Value for anything else.
func (d *datum) scalar() Value {
	switch {
	case d.value.kind == kindLong, d.value.kind == kindString, d.value.kind == kindBool:
		return d.value
	case isJSONNumber(d.json):
		return jsonNumber(string(d.json))
	case string(d.json) == "true", string(d.json) == "false":
		return Bool(d.json[0] == 't')
	}
	if s, ok := jsonString(d.json); ok {
		return String(s)
	}
	return Value{}
}

func (e *evaluation) charge(work int64) error {
	if e.work += work; e.work > maxWork {
		return errTooMuchWork
	}
	return nil
}

func (e *evaluation) split(text []byte) ([][]byte, error) {
	if err := e.charge(int64(len(text))); err != nil {
		return nil, err
	}
	items, err := splitJSON(text)
	if err != nil {
		return nil, err
	}
	return items, e.charge(valueWork * int64(len(items)))
}

// members opens a record. The result is nil for any other value.
func (e *evaluation) members(d *datum) (_ map[string]*datum, err error) {
	switch {
	case d.members != nil || !d.isRecord():
	case d == &e.context:
		d.members, err = e.contextMembers()
	case d.json != nil:
		d.members, err = e.jsonMembers(d.json)
	default:
		d.members = make(map[string]*datum, len(d.value.fields))
		for name, v := range d.value.fields {
			d.members[name] = &datum{value: v}
		}
	}
	return d.members, err
}

func (e *evaluation) jsonMembers(object []byte) (map[string]*datum, error) {
	items, err := e.split(object)
	if err != nil {
		return nil, err
	}
	if len(items)%2 != 0 {
		return nil, errMalformed
	}
	members := make(map[string]*datum, len(items)/2)
	for i := 0; i < len(items); i += 2 {
		name, ok := jsonString(items[i])
		if !ok || members[name] != nil {
			return nil, errMalformed
		}
		if string(items[i+1]) != "null" {
			members[name] = &datum{json: items[i+1]}
		}
	}
	return members, nil
}

// member returns a member of a record, or nil if there is none.
func (e *evaluation) member(record *datum, name string) (*datum, error) {
	members, err := e.members(record)
	d := members[name]
	if d != nil && d.derive != nil {
		v, ok := d.derive(e.req)
		if !ok {
			delete(members, name)
			return nil, nil
		}
		*d = datum{value: v}
	}
	return d, err
}

// unambiguousMember is member for a value that a policy reads by name. It fails if another argument
// has the same name in another case and a different value, because many tools ignore case.
func (e *evaluation) unambiguousMember(record *datum, name string) (*datum, error) {
	d, err := e.member(record, name)
	if err != nil || d == nil || d.json == nil || d.unambiguous {
		return d, err
	}
	if err := e.charge(valueWork * int64(len(record.members))); err != nil {
		return nil, err
	}
	for other, m := range record.members {
		if other != name && m.json != nil && strings.EqualFold(other, name) && !bytes.Equal(m.json, d.json) {
			return nil, fmt.Errorf("the argument `%s` appears again in another case, with a different value", name)
		}
	}
	d.unambiguous = true
	return d, nil
}

// read returns the whole of a value, and charges for one operation on it.
func (e *evaluation) read(d *datum) (types.Value, error) {
	if err := e.convert(d); err != nil {
		return nil, err
	}
	return d.cedar, e.charge(d.work)
}

func (e *evaluation) convert(d *datum) error {
	switch {
	case e.work > maxWork:
		return errTooMuchWork
	case d.cedar != nil:
		return nil
	case d.isRecord():
		return e.convertRecord(d)
	case d.isSet():
		return e.convertSet(d)
	}
	v := d.scalar()
	if v.kind == "" {
		e.work += int64(len(d.json))
		return errInexact
	}
	d.cedar, d.work = v.cedar(), valueWork+int64(len(v.str))
	return nil
}

func (e *evaluation) convertRecord(d *datum) error {
	members, err := e.members(d)
	if err != nil {
		return err
	}
	fields, work := make(types.RecordMap, len(members)), int64(valueWork)
	// In order, so that the work done before a failure is the same each time.
	for _, name := range sortedKeys(nil, members) {
		m, err := e.member(d, name)
		if err == nil && m != nil {
			fields[types.String(name)], err = e.read(m)
			work += int64(len(name)) + m.work
		}
		if err != nil {
			e.work += valueWork * int64(len(members))
			return err
		}
	}
	d.cedar, d.work = types.NewRecord(fields), work
	return nil
}

func (e *evaluation) convertSet(d *datum) (err error) {
	var items [][]byte
	if d.json != nil {
		if items, err = e.split(d.json); err != nil {
			return err
		}
	}
	values := make([]types.Value, max(len(items), len(d.value.elems)))
	work, nested := int64(valueWork), int64(0)
	for i := range values {
		var element datum
		if items != nil {
			element.json = items[i]
		} else {
			element.value = d.value.elems[i]
		}
		if err := e.convert(&element); err != nil {
			return err
		}
		if element.isRecord() || element.isSet() {
			nested++
		}
		values[i], work = element.cedar, work+element.work
	}
	// The caller can make the hashes of nested values collide, and Cedar then compares them in pairs.
	work *= 1 + nested/4
	if err := e.charge(work); err != nil {
		return err
	}
	d.cedar, d.work = types.NewSet(values...), work
	return nil
}

// readDecimal reads a number, or a string that holds one, as a decimal.
func (e *evaluation) readDecimal(d *datum) (types.Value, error) {
	if err := e.charge(int64(len(d.json))); err != nil {
		return nil, err
	}
	text := string(d.json)
	if !isJSONNumber(d.json) {
		v := d.scalar()
		if text = v.str; v.kind == kindLong {
			text = types.Long(v.long).String()
		}
	}
	n, ok := ParseFixed(text, decimalDigits)
	if !ok {
		return nil, errNotDecimal
	}
	return types.NewDecimal(n, -decimalDigits)
}
