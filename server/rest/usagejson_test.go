package rest

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func FuzzEncodeRecorded(f *testing.F) {
	for i, text := range []string{"", "accepted", `"`, `\`, "<", ">", "&", "\x00\b\f\n\x7f", "é\u2028\ufffd"} {
		f.Add(text, []byte(text), uint64(i))
	}
	f.Add("a", []byte{0xff, 0xfe}, uint64(math.MaxUint64))
	f.Fuzz(func(t *testing.T, text string, data []byte, n uint64) {
		text = strings.ToValidUTF8(text, "?")
		full := &cretov1.Result{
			State: cretov1.Result_State(n), Index: n, LeafHash: data, TimeNs: int64(n - 1),
			TimeQuality: text + "q", Outcome: text + "o", OutcomeCode: uint32(n - 2), Detail: []byte(text + "d"),
			Receipt: []byte(text + "r"), Reason: text, ReceiptSignature: uint32(n - 3), UnpricedMeters: []string{text, "m"},
		}
		for _, resp := range []*cretov1.SubmitResponse{
			{},
			{Results: []*cretov1.Result{full, {}}, Height: text, ReceiptSignatures: [][]byte{data, nil}},
		} {
			raw, err := answerJSON.Marshal(resp)
			if err != nil {
				t.Fatal(err)
			}
			want, err := json.Marshal(json.RawMessage(raw))
			if err != nil {
				t.Fatal(err)
			}
			if got := encodeRecorded(resp); !bytes.Equal(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}
