package wire

import "iter"

// maxIndexed bounds the memory of an index. A larger object is scanned for each lookup.
const maxIndexed = 64

// An indexedObject finds the members of a valid JSON object without scanning their values again.
type indexedObject struct {
	text    value
	members []indexedMember // nil if there are more than maxIndexed
}

type indexedMember struct{ name, value value }

// indexObject returns the index of a valid object, and how deeply the object is nested. Other
// types have no members.
func indexObject(v value) (indexedObject, int) {
	if v.kind() != '{' {
		return indexedObject{text: v}, 0
	}
	o, deepest := indexedObject{text: v, members: make([]indexedMember, 0, 4)}, 0
	for name, i := v.child(1); name != nil; name, i = v.child(i) {
		if len(o.members) == maxIndexed {
			_, depth := v.skip(0)
			return indexedObject{text: v}, depth
		}
		start := v.next(i)
		end, depth := v.skip(start)
		o.members = append(o.members, indexedMember{name, v[start:end]})
		i, deepest = end, max(deepest, depth)
	}
	return o, deepest + 1
}

func (o indexedObject) pairs() iter.Seq2[value, value] {
	if o.members == nil {
		return o.text.pairs()
	}
	return func(yield func(name, member value) bool) {
		for _, m := range o.members {
			if !yield(m.name, m.value) {
				return
			}
		}
	}
}

func (o indexedObject) get(name string) value {
	if o.members == nil {
		return o.text.get(name)
	}
	for _, m := range o.members {
		if string(m.name.unquote()) == name {
			return m.value
		}
	}
	return nil
}
