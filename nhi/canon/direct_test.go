package canon

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/fxamacker/cbor/v2"
)

type smallNumber uint8

// evenIsZero disagrees with reflection about which values are zero.
type evenIsZero [2]byte

func (e evenIsZero) IsZero() bool { return e[0]%2 == 0 }

type directInner struct {
	A uint8      `cbor:"1,keyasint,omitempty"`
	B evenIsZero `cbor:"2,keyasint,omitzero"`
}

type directSample struct {
	Last     string                  `cbor:"300,keyasint,omitempty"`
	Bool     bool                    `cbor:"0,keyasint,omitempty"`
	Int      int8                    `cbor:"1,keyasint"`
	Wide     int64                   `cbor:"2,keyasint,omitempty"`
	Bytes    []byte                  `cbor:"3,keyasint"`
	Numbers  []smallNumber           `cbor:"4,keyasint,omitempty"`
	Array    [2]byte                 `cbor:"5,keyasint,omitzero"`
	Struct   directInner             `cbor:"6,keyasint,omitzero"`
	Pointer  *directInner            `cbor:"7,keyasint,omitempty"`
	Count    *uint16                 `cbor:"8,keyasint,omitempty"`
	List     []directInner           `cbor:"9,keyasint"`
	Map      map[string]*directInner `cbor:"10,keyasint"`
	Texts    []string                `cbor:"11,keyasint,omitzero"`
	Raw      []cbor.RawMessage       `cbor:"12,keyasint,omitempty"`
	Children []directSample          `cbor:"24,keyasint,omitempty"`
}

var directSeeds = []directSample{{}, {
	Last: "z", Bool: true, Int: -128, Wide: 1 << 62, Bytes: []byte{1}, Numbers: []smallNumber{1}, Array: [2]byte{0, 1},
	Struct: directInner{A: 255}, Pointer: &directInner{B: evenIsZero{1}}, Count: new(uint16(1)), List: []directInner{{}, {A: 1}},
	Map: map[string]*directInner{"": {A: 2}, "b": {}}, Texts: []string{},
}}

// compareDecoders reports whether the direct decoder accepted b.
func compareDecoders(t *testing.T, b []byte) bool {
	var got, want directSample
	if Check(b) != nil || !decodeDirect(b, reflect.ValueOf(&got).Elem()) {
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%x: declined, but left %+v", b, got)
		}
		return false
	}
	if err := decodeGeneral(b, &want); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%x: got %#v, want %#v, %v", b, got, want, err)
	}
	return true
}

func randomItem(rng *rand.Rand, depth int) any {
	switch n := rng.IntN(8); {
	case n == 0 && depth > 0:
		return []any{randomItem(rng, depth-1)}
	case n <= 2 && depth > 0:
		return map[any]any{[]any{1, 2, 3, "a"}[rng.IntN(4)]: randomItem(rng, depth-1)}
	}
	items := []any{
		nil, false, true, 0, 1, 127, 128, 256, -1, -129, uint64(1 << 63), "", "a",
		[]byte{}, []byte{1}, []byte{0, 0}, []byte{1, 0}, []byte{2, 0}, []any{}, map[int]int{},
	}
	return items[rng.IntN(len(items))]
}

func TestDirectDecoderAgreesWithTheLibrary(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, seed := range directSeeds {
		b := MustMarshal(seed)
		if !compareDecoders(t, b) {
			t.Fatalf("%+v took the general path", seed)
		}
		for i := range 256 * len(b) {
			changed := slices.Clone(b)
			changed[i/256] = byte(i)
			compareDecoders(t, changed)
		}
		for range 10_000 {
			var fields map[int]any
			if err := decodeGeneral(b, &fields); err != nil {
				t.Fatal(err)
			}
			delete(fields, rng.IntN(40))
			fields[rng.IntN(14)] = randomItem(rng, 2)
			compareDecoders(t, MustMarshal(fields))
		}
	}
}

func FuzzDirectDecoder(f *testing.F) {
	for _, seed := range directSeeds {
		f.Add(MustMarshal(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) { compareDecoders(t, b) })
}
