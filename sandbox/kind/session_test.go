package kind

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestMostUsage(t *testing.T) {
	got := Resources{CPU: 500, Memory: 2 << 30}.Most(int64(3 * time.Second))
	if want := (Counters{CPU: 1_500_000_000, Wall: 3e9, MemoryTime: 6000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	largest := Resources{CPU: 256_000, Memory: MaxMemory}.Most(MaxWall + int64(time.Second))
	if largest.CPU != 256*86401e9 || largest.MemoryTime != 1024*86401*1000 || largest.CPU > math.MaxInt64/2 {
		t.Errorf("got %+v at the largest limits", largest)
	}
}

// A body that decodes has one encoding.
func FuzzSessionBodies(f *testing.F) {
	for _, seed := range []any{
		&TemplateBody{Name: "t", Image: "host", Digest: nhi.Digest{1}, Class: VM, Resources: DefaultResources()},
		&OfferBody{Classes: []Class{VM}, TTL: MinNodeTTL, Lease: MinLease},
		&CreateBody{Template: "t", Timeout: MaxWall, Wait: MaxWait, Network: NetworkNone, Secrets: []string{"a", "b"}},
		&SampleBody{Claim: 1, Sequence: 1, Flows: []Flow{{Action: ActionConnect, Host: "a.test", Outcome: FlowDenied, Count: 1}}},
		&BindBody{Statement: []byte("{}")},
	} {
		f.Add(canon.MustMarshal(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		check := func(b interface{ Encode() ([]byte, error) }, err error) {
			if err != nil {
				return
			}
			if again, err := b.Encode(); err != nil || !bytes.Equal(again, raw) {
				t.Errorf("%T: got %x, %v, want %x", b, again, err, raw)
			}
		}
		check(DecodeTemplateBody(raw))
		check(DecodeOfferBody(raw))
		check(DecodeCreateBody(raw))
		check(DecodeSampleBody(raw))
		check(DecodeBindBody(raw))
	})
}
