package rest

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// encodeRecorded returns the same JSON as answerJSON followed by json.Marshal, whose reflection and
// second pass cost more than applying the event. FuzzEncodeRecorded fails if a field is missing.
func encodeRecorded(resp *cretov1.SubmitResponse) []byte {
	b := make([]byte, 0, 512)
	b = appendList(append(b, `{"results":`...), resp.GetResults(), appendResult)
	b = appendString(append(b, `,"height":`...), resp.GetHeight())
	b = appendList(append(b, `,"receipt_signatures":`...), resp.GetReceiptSignatures(), appendBytes)
	return append(b, '}')
}

func appendResult(b []byte, r *cretov1.Result) []byte {
	b = append(b, `{"state":`...)
	if name, ok := cretov1.Result_State_name[int32(r.GetState())]; ok {
		b = appendString(b, name)
	} else {
		b = strconv.AppendInt(b, int64(r.GetState()), 10)
	}
	b = strconv.AppendUint(append(b, `,"index":"`...), r.GetIndex(), 10)
	b = appendBytes(append(b, `","leaf_hash":`...), r.GetLeafHash())
	b = strconv.AppendInt(append(b, `,"time_ns":"`...), r.GetTimeNs(), 10)
	b = appendString(append(b, `","time_quality":`...), r.GetTimeQuality())
	b = appendString(append(b, `,"outcome":`...), r.GetOutcome())
	b = strconv.AppendUint(append(b, `,"outcome_code":`...), uint64(r.GetOutcomeCode()), 10)
	b = appendBytes(append(b, `,"detail":`...), r.GetDetail())
	b = appendBytes(append(b, `,"receipt":`...), r.GetReceipt())
	b = appendString(append(b, `,"reason":`...), r.GetReason())
	b = strconv.AppendUint(append(b, `,"receipt_signature":`...), uint64(r.GetReceiptSignature()), 10)
	b = appendList(append(b, `,"unpriced_meters":`...), r.GetUnpricedMeters(), appendString)
	return append(b, '}')
}

func appendList[T any](b []byte, items []T, appendItem func([]byte, T) []byte) []byte {
	b = append(b, '[')
	for i, item := range items {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendItem(b, item)
	}
	return append(b, ']')
}

func appendBytes(b, value []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), value), '"')
}

func appendString(b []byte, s string) []byte {
	if strings.ContainsFunc(s, mayNeedEscape) {
		quoted, _ := json.Marshal(s) // a string cannot fail
		return append(b, quoted...)
	}
	return append(append(append(b, '"'), s...), '"')
}

func mayNeedEscape(r rune) bool {
	return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
}
