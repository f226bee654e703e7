package wire

import "bytes"

// CountRequest converts a body from [Request.Encode] to a request for the provider's token count.
// It reports false if the API has none.
func (r *Request) CountRequest(encoded []byte) (api API, body []byte, ok bool) {
	d := r.API.descriptor()
	if d.countRequest == nil {
		return 0, nil, false
	}
	body = d.countRequest(r, trim(encoded))
	return d.countAPI, body, body != nil
}

// keepFields returns a descriptor's countRequest that keeps the fields which affect the count.
// Token counting APIs refuse others, such as the output limit.
func keepFields(names string) func(*Request, value) []byte {
	keep := table(map[bool]string{true: names})
	return func(_ *Request, encoded value) []byte {
		var members [][]byte
		for key, member := range encoded.pairs() {
			if keep[key.text()] {
				members = append(members, bytes.Join([][]byte{key, member}, []byte(":")))
			}
		}
		return bytes.Join([][]byte{[]byte("{"), bytes.Join(members, []byte(",")), []byte("}")}, nil)
	}
}

// ReadCount returns the count in a response of any token counting API, or 0.
func ReadCount(body []byte) uint64 {
	root := trim(body)
	if !wellFormed(root) {
		return 0
	}
	for api := range numAPIs {
		d := api.descriptor()
		if n, ok := wholeNumber(root.get(d.countField)); d.counts && ok && n <= maxOutput {
			return n
		}
	}
	return 0
}
