package rest

import (
	"encoding/json"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
)

// answerJSON is how answers of the API are written.
var answerJSON = protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}

// recordUsage serves POST /v1/tenants/{tenant}/usage. The generated translation would answer 200 whatever became of the usage, and give the reason as
// binary. With ?receipts=false the answer has no receipts.
func (h *handler) recordUsage(w http.ResponseWriter, r *http.Request) {
	token := bearer(r)
	tenant, err := pathTenant(r.URL.Path, token)
	if err != nil {
		refusalOf(err).write(w)
		return
	}
	if err := h.authenticate(r.Context(), tenant, token); err != nil {
		refusalOf(err).write(w)
		return
	}
	body, end, err := h.read(w, r)
	if err != nil {
		problemOf(err).write(w)
		return
	}
	defer end()
	req, err := parseUsage(body)
	if err != nil {
		problemOf(status.Error(codes.InvalidArgument, err.Error())).write(w)
		return
	}
	req.Tenant = tenant[:]
	receipts := r.URL.Query().Get("receipts") != "false"
	resp, err := h.gateway.Record(recordContext(r.Context(), token, receipts), req)
	if err != nil {
		problemOf(err).write(w)
		return
	}
	for _, x := range resp.GetResults() {
		x.Reason = reasonOf(x)
		if !receipts { // an older leader, or a commit shared with other callers, still signs them
			x.Receipt, x.ReceiptSignature, resp.ReceiptSignatures = nil, 0, nil
		}
	}
	answer := encodeRecorded(resp)
	p := worst(resp.GetResults())
	if p == nil {
		respondEncoded(w, http.StatusOK, plainJSON, answer)
		return
	}
	out := refusedUsage{problem: p}
	if err := json.Unmarshal(answer, &out.recordedUsage); err != nil {
		problemOf(status.Error(codes.Internal, "cannot encode the response")).write(w)
		return
	}
	p.writeAs(w, out)
}
