package rest

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// parseUsage reads the body of a request that records usage.
func parseUsage(body []byte) (*cretov1.RecordRequest, error) {
	if req := parsePlainUsage(body); req != nil {
		return req, nil
	}
	return parseAnyUsage(body)
}

func parseAnyUsage(body []byte) (*cretov1.RecordRequest, error) {
	req := new(cretov1.RecordRequest)
	if err := protojson.Unmarshal(body, req); err != nil {
		return nil, err
	}
	accountsInText(body, req.GetUsage())
	return req, nil
}

// plainUsage is the form of a request that the guide shows. Pointers tell null from an empty value.
type plainUsage struct {
	Usage []*struct {
		ID         string             `json:"id"`
		Account    *nhi.ID            `json:"account"`
		Dims       map[string]*string `json:"dims"`
		Quantities []*struct {
			Meter  string `json:"meter"`
			N      uint64 `json:"n"`
			Amount string `json:"amount"`
		} `json:"quantities"`
	} `json:"usage"`
}

// parsePlainUsage is parseAnyUsage in one pass. It returns nil for any other form, and for an invalid body.
func parsePlainUsage(body []byte) *cretov1.RecordRequest {
	var in plainUsage
	if jsonv2.Unmarshal(body, &in, jsonv2.RejectUnknownMembers(true)) != nil || len(in.Usage) == 0 {
		return nil
	}
	req := new(cretov1.RecordRequest)
	for _, u := range in.Usage {
		if u == nil {
			return nil
		}
		out := &cretov1.Usage{Id: u.ID, Dims: make(map[string]string, len(u.Dims))}
		if u.Account != nil {
			out.Account = u.Account[:]
		}
		for name, value := range u.Dims {
			if value == nil {
				return nil
			}
			out.Dims[name] = *value
		}
		for _, q := range u.Quantities {
			if q == nil {
				return nil
			}
			out.Quantities = append(out.Quantities, &cretov1.Quantity{Meter: q.Meter, N: q.N, Amount: q.Amount})
		}
		req.Usage = append(req.Usage, out)
	}
	return req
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
