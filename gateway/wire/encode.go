package wire

import (
	"net/http"
	"slices"
	"strconv"
)

// sharedFiles maps the unbounded fields that read the provider account's files to the top-level field
// that has them.
var sharedFiles = map[string]string{"file_id": "messages", "fileData": "contents", "cachedContent": "cachedContent"}

// Encode returns the body for a deployment. It changes only the model, the limits on output and
// searches, sealed IDs and include_usage. The result can be the original body. The error is an *[Error].
func (r *Request) Encode(model string, l Limits, ids IDs) ([]byte, error) {
	return r.EncodeIn(newBuffer, model, l, ids)
}

// EncodeIn is [Request.Encode] with a function that returns an empty buffer of at least the given
// capacity. It is called only if the body changes.
func (r *Request) EncodeIn(buffer func(size int) []byte, model string, l Limits, ids IDs) ([]byte, error) {
	p, err := r.patchFor(model, l, ids)
	if err != nil {
		return nil, err
	}
	return p.resultIn(buffer), nil
}

// CheckEncode returns the error that [Request.Encode] would return, without copying the body.
func (r *Request) CheckEncode(model string, l Limits, ids IDs) error {
	_, err := r.patchFor(model, l, ids)
	return err
}

func (r *Request) patchFor(model string, l Limits, ids IDs) (*patch, error) {
	// Token counting has no bounds to refuse it by, but must not read another agent's file either.
	for _, name := range r.unbounded {
		if param := sharedFiles[name]; r.API.Counts() && param != "" && !slices.Contains(l.AllowFields, name) {
			return nil, invalid(param, "this deployment does not allow %s; send the content of the file", name)
		}
	}
	p, root := patch{doc: r.body, index: r.index}, r.root
	d := r.API.descriptor()
	if model != r.Model && !d.routed {
		p.set(root, "model", quote(model))
	}
	if d.encodeLimit != nil && !r.refusesLimit && r.OutputLimit(l) > 0 {
		d.encodeLimit(r, &p, root, l)
	}
	r.encodeSearchLimits(&p, l)
	if d.encode != nil {
		d.encode(r, &p, root)
	}
	for _, ref := range r.references {
		switch id, ok := ids.Open(ref.id.text()); {
		case ok:
			p.replace(ref.id, quote(id))
		case ref.parent != nil:
			p.remove(ref.parent, ref.param)
		default:
			return nil, &Error{
				Status: http.StatusNotFound, Code: "not_found", Param: ref.param,
				Message: ref.param + " refers to an ID that this agent did not receive from this deployment",
			}
		}
	}
	return &p, nil
}

// encodeTopLevelLimit lowers each limit that the client stated, or adds the default one.
func (r *Request) encodeTopLevelLimit(p *patch, root value, l Limits) {
	limit := r.OutputLimit(l)
	if r.limit == 0 {
		p.set(root, r.API.descriptor().limitField(l), strconv.FormatUint(limit, 10))
		return
	}
	for _, field := range []string{"max_tokens", "max_completion_tokens", "max_output_tokens"} {
		if stated, _ := wholeNumber(r.get(root, field)); stated > limit && limit < r.limit {
			p.set(root, field, strconv.FormatUint(limit, 10))
		}
	}
}

// fixedField returns a descriptor's limitField for an API that has only one name for it.
func fixedField(name string) func(Limits) string { return func(Limits) string { return name } }
