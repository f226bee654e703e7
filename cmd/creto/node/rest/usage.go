package rest

import (
	"encoding/json"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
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
	req := new(cretov1.RecordRequest)
	if err := protojson.Unmarshal(body, req); err != nil {
		problemOf(status.Error(codes.InvalidArgument, err.Error())).write(w)
		return
	}
	accountsInText(body, req.GetUsage())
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

// idInText is how many bytes the text of an id is if it is taken for base64, which no id has.
const idInText = 19

// accountsInText reads the accounts that are written as people write them, where the JSON form of bytes is base64. The body has been understood.
func accountsInText(body []byte, usage []*cretov1.Usage) {
	if !slices.ContainsFunc(usage, func(u *cretov1.Usage) bool { return len(u.GetAccount()) == idInText }) {
		return
	}
	var said struct {
		Usage []struct {
			Account string `json:"account"`
		} `json:"usage"`
	}
	if json.Unmarshal(body, &said) != nil || len(said.Usage) != len(usage) {
		return // what it has is refused
	}
	for i, u := range usage {
		if id, err := nhi.ParseID(said.Usage[i].Account); err == nil && len(u.GetAccount()) == idInText {
			u.Account = id[:]
		}
	}
}
