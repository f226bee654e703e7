package authz

import (
	"maps"
	"slices"
	"strings"
)

// Arguments are the JSON arguments of an action. Policies read them as members of the context, and
// only the values that a policy reads are converted:
//
//   - A null member is absent.
//   - A number is an integer if it is whole and within ±(2^53−1). Any other number is a string.
//   - A policy with @decimals("amount, fee.rate") reads those members as Cedar decimals.
//   - A top-level name that the context reserves gets a trailing underscore. So does a reserved name
//     that is already followed by underscores, so that no two arguments share a key.
//
// A policy that reads a value which has no exact Cedar form fails to evaluate, which denies the request.
// So does one that reads a member whose name appears again in another case, with a different value.
type Arguments struct {
	// JSON is a valid JSON object.
	JSON []byte
	// Digest is a salted digest of JSON. The digests of the request and of its decision cover it instead
	// of the context, so they reveal nothing about the arguments.
	Digest [32]byte
	// Derived are context keys that are computed when a policy first reads them. A function returns
	// false to leave its key out. The keys are reserved in either case.
	Derived map[string]func(*Request) (Value, bool)
	// Level is the feature level for which Derived computes its keys. Zero means the newest.
	Level uint32
	// References are the request's memory references as a JSON array, or nil. Derived can read them.
	References []byte
}

// Unreadable returns a value that exists but cannot be read: a policy that uses it fails to evaluate.
// It is valid only in a request with [Arguments].
func Unreadable() Value { return Value{kind: kindAny} }

// Reserve sets a context key that the caller of the action must not control. An argument with that
// name is renamed as [Arguments] describes. Call it once for each key.
func (r *Request) Reserve(key string, v Value) {
	context := make(map[string]Value, len(r.Context)+1)
	for name, value := range r.Context {
		if strings.TrimRight(name, "_") == key {
			name += "_"
		}
		context[name] = value
	}
	context[key] = v
	r.Context = context
}

// Lookup returns the value at a path of the context as policies see it: an int64, a string or a bool.
// It returns false for a value that is absent, unreadable, a set or a record.
func (r *Request) Lookup(path ...string) (any, bool) {
	e := newEvaluation(r)
	d := &e.context
	for _, name := range path {
		var err error
		if d, err = e.unambiguousMember(d, name); d == nil || err != nil {
			return nil, false
		}
	}
	switch v := d.scalar(); v.kind {
	case kindLong:
		return v.long, true
	case kindString:
		return v.str, true
	case kindBool:
		return v.long != 0, true
	}
	return nil, false
}

// contextMembers returns the top level of the context.
func (e *evaluation) contextMembers() (map[string]*datum, error) {
	r := e.req
	members := make(map[string]*datum)
	if a := r.Arguments; a != nil {
		arguments, err := e.members(&datum{json: a.JSON})
		if err != nil {
			return nil, err
		}
		reserved := slices.AppendSeq(slices.AppendSeq(slices.Clone(reservedKeys), maps.Keys(r.Context)), maps.Keys(a.Derived))
		for name, d := range arguments {
			if slices.Contains(reserved, strings.TrimRight(name, "_")) {
				name += "_"
			}
			members[name] = d
		}
		for key, derive := range a.Derived {
			members[key] = &datum{derive: derive}
		}
	}
	for key, v := range r.Context {
		members[key] = &datum{value: v}
	}
	for key, v := range r.chainContext() {
		members[string(key)] = &datum{cedar: v}
	}
	return members, nil
}
