package admission

import (
	"bytes"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// What takes up many times its size in memory is refused before it is decoded, and the largest requests that the API allows are not.
func TestParts(t *testing.T) {
	u := &cretov1.Usage{Id: "x", Dims: make(map[string]string)}
	for i := range 32 {
		u.Quantities = append(u.Quantities, &cretov1.Quantity{Meter: "m", N: 1})
		u.Dims[fmt.Sprint(i/2)] = "v"
	}
	usage := new(cretov1.RecordRequest)
	for range 1000 {
		usage.Usage = append(usage.Usage, u)
	}
	encode := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	inner := encode(&cretov1.SubmitRequest{Envelopes: []*cretov1.Envelope{{Payloads: make([][]byte, MaxParts)}}})
	for name, c := range map[string]struct {
		of   proto.Message
		b    []byte
		want bool
	}{
		"all usage that there may be":  {usage, encode(usage), true},
		"empty messages":               {usage, bytes.Repeat([]byte{0x12, 0}, MaxParts+1), false},
		"empty messages, not too many": {usage, bytes.Repeat([]byte{0x12, 0}, MaxParts), true},
		"empty values of a list":       {new(cretov1.SubmitRequest), inner, false},
		"one large value":              {new(cretov1.SubmitRequest), encode(&cretov1.SubmitRequest{Tenant: make([]byte, 4<<20)}), true},
		"no message":                   {usage, bytes.Repeat([]byte{0xff}, 100), true},
	} {
		if got := Parts(c.b, c.of.ProtoReflect().Descriptor()); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
