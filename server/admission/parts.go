package admission

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// MaxParts is how many messages and values of lists a request may consist of. Two bytes on the wire are an empty message, which takes some
// 150 in memory: without a bound, 4 MiB of them would take 300, of callers that nobody has looked at yet. The largest requests that the API
// allows have half as many.
const MaxParts = 1 << 17

// Parts says whether the bytes of a message have MaxParts at most. What is wrong with them otherwise, it leaves to who decodes them.
func Parts(b []byte, d protoreflect.MessageDescriptor) bool {
	return parts(b, d, MaxParts) >= 0
}

// parts returns what is left of a number of parts; less than 0 if that is too small.
func parts(b []byte, d protoreflect.MessageDescriptor, left int) int {
	fields := d.Fields()
	for len(b) > 0 && left >= 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, kind, b[n:])
		if size < 0 {
			break
		}
		value := b[n : n+size]
		b = b[n+size:]
		f := fields.ByNumber(number)
		switch {
		case f == nil: // is kept as it is
		case f.Message() != nil && kind == protowire.BytesType:
			inner, _ := protowire.ConsumeBytes(value)
			left = parts(inner, f.Message(), left-1)
		case f.IsList():
			left--
		}
	}
	return left
}
