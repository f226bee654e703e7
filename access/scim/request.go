package scim

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	protocol "github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"
	"github.com/elimity-com/scim/schema"
	"github.com/scim2/filter-parser/v2"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

// Limits on the library's work, which grows much faster with these than with a request's size.
const (
	maxValues     = 250_000 // in a request's JSON
	maxOperations = 5000    // of a PATCH
	maxPath       = 256     // bytes, of an operation
	maxFilter     = 4096    // bytes
)

func tooLarge(limit int, unit string) error {
	return fail(http.StatusRequestEntityTooLarge, "", "the request has more than %d %s; split it into smaller ones", limit, unit)
}

// countValues returns at least the number of values in a JSON text, without parsing it.
func countValues(body []byte) (n int) {
	for _, c := range body {
		if c == ',' || c == '[' || c == '{' {
			n++
		}
	}
	return n
}

// normalize reads the body, and returns a request that the library accepts.
func normalize(w http.ResponseWriter, r *http.Request) (*http.Request, error) {
	endpoint, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, Prefix), "/")
	if r.Method != http.MethodGet && slices.Contains([]string{"Schemas", "ResourceTypes", "ServiceProviderConfig"}, endpoint) {
		return nil, fail(http.StatusMethodNotAllowed, "", "%s is read-only", endpoint)
	}
	if endpoint == ".search" {
		return nil, fail(http.StatusNotImplemented, "", "search is not supported; use GET with a filter")
	}
	if len(r.URL.Query().Get("filter")) > maxFilter {
		return nil, fail(http.StatusBadRequest, scimerrors.ScimTypeInvalidFilter, "the filter is longer than %d bytes", maxFilter)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxBody))
	if _, exceeded := errors.AsType[*http.MaxBytesError](err); exceeded {
		return nil, tooLarge(MaxBody, "bytes")
	}
	if strings.HasSuffix(r.URL.Path, "/.search") && len(body) > maxFilter {
		return nil, tooLarge(maxFilter, "bytes")
	}
	if countValues(body) > maxValues {
		return nil, tooLarge(maxValues, "JSON values")
	}
	r = r.Clone(r.Context())
	if err == nil && r.Method == http.MethodPatch {
		stored := userSchema
		if endpoint == "Groups" {
			stored = groupSchema
		}
		if body, err = simplifyPatch(body, stored); err != nil {
			return nil, err
		} else if body == nil {
			r.Method = http.MethodGet
		}
	}
	if err != nil {
		return nil, malformed("cannot read the request: " + err.Error())
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return r, nil
}

func malformed(reason string) error {
	return fail(http.StatusBadRequest, scimerrors.ScimTypeInvalidSyntax, "%s", reason)
}

type operation struct {
	Op, Path string
	Value    json.RawMessage `json:",omitempty"`
}

// simplifyPatch gives every operation a path, and drops those on attributes that are not stored, which
// the library would refuse together with the rest. It returns nil if no operation is left.
func simplifyPatch(body []byte, stored schema.Schema) ([]byte, error) {
	var patch struct {
		Schemas    []string
		Operations []operation
	}
	if json.Unmarshal(body, &patch) != nil || len(patch.Operations) == 0 {
		return nil, malformed("a PATCH needs a JSON object with a list of Operations")
	}
	var all []operation
	for _, op := range patch.Operations {
		var values map[string]json.RawMessage
		if op.Path != "" {
			all = append(all, op)
		} else if json.Unmarshal(op.Value, &values) != nil {
			return nil, malformed("an operation without a path needs an object as its value")
		}
		for _, path := range slices.Sorted(maps.Keys(values)) {
			all = append(all, operation{op.Op, path, values[path]})
		}
		if len(all) > maxOperations {
			return nil, tooLarge(maxOperations, "operations")
		}
	}
	patch.Operations = nil
	for _, op := range all {
		name := attributeName(op.Path)
		attribute, ok := stored.Attributes.ContainsAttribute(name)
		if attribute.Required() && strings.EqualFold(op.Op, protocol.PatchOperationRemove) {
			return nil, fail(http.StatusBadRequest, scimerrors.ScimTypeMutability, "%s is required; replace it instead", attribute.Name())
		}
		if !ok && name != "externalid" {
			continue
		}
		if len(op.Path) > maxPath {
			return nil, fail(http.StatusBadRequest, scimerrors.ScimTypeInvalidPath, "a path is longer than %d bytes", maxPath)
		}
		patch.Operations = append(patch.Operations, op)
	}
	if len(patch.Operations) == 0 {
		return nil, nil
	}
	return json.Marshal(patch)
}

// attributeName returns the top-level attribute of a path, in lower case. That of an extension starts
// with "urn:".
func attributeName(path string) string {
	path = strings.ToLower(strings.TrimSpace(path))
	for _, core := range []string{schema.UserSchema, schema.GroupSchema} {
		path = strings.TrimPrefix(path, strings.ToLower(core)+":")
	}
	return path[:strings.IndexAny(path+".", ".[")]
}

// equalities adds the terms of a filter such as `a eq "x" and b eq "y"` to terms, by attribute.
func equalities(e filter.Expression, terms map[string]string, allowed ...string) error {
	switch e := e.(type) {
	case *filter.LogicalExpression:
		if e.Operator == filter.AND {
			return errors.Join(equalities(e.Left, terms, allowed...), equalities(e.Right, terms, allowed...))
		}
	case *filter.ValuePath: // members[value eq "x"]
		if inner, ok := e.ValueFilter.(*filter.AttributeExpression); ok {
			return equalities(&filter.AttributeExpression{AttributePath: e.AttributePath, Operator: inner.Operator, CompareValue: inner.CompareValue}, terms, allowed...)
		}
	case *filter.AttributeExpression:
		name := strings.ToLower(e.AttributePath.AttributeName)
		// The parser leaves the escapes of a string as they are.
		quoted, _ := e.CompareValue.(string)
		var value string
		if _, twice := terms[name]; !twice && e.Operator == filter.EQ && slices.Contains(allowed, name) && json.Unmarshal([]byte(`"`+quoted+`"`), &value) == nil {
			terms[name] = value
			return nil
		}
	}
	return fail(http.StatusBadRequest, scimerrors.ScimTypeInvalidFilter, "a filter can use only eq and and, on %s", strings.Join(allowed, ", "))
}

// list returns a page of the resources that match a filter. find returns their IDs.
func (t *tenant) list(r *http.Request, params protocol.ListRequestParams, allowed []string,
	find func(State, map[string]string) []nhi.ID, load func(*http.Request, State, nhi.ID) protocol.Resource,
) (protocol.Page, error) {
	page, terms := protocol.Page{Resources: []protocol.Resource{}}, make(map[string]string)
	if params.FilterValidator != nil {
		if err := equalities(params.FilterValidator.GetFilter(), terms, allowed...); err != nil {
			return page, err
		}
	}
	err := t.read(r.Context(), func(s State) error {
		ids := find(s, terms)
		page.TotalResults, ids = len(ids), ids[min(params.StartIndex-1, len(ids)):]
		for _, id := range ids[:min(params.Count, len(ids))] {
			page.Resources = append(page.Resources, load(r, s, id))
		}
		return nil
	})
	return page, err
}

// matches reports whether a filter has no term for an attribute, or one with this value.
func matches(terms map[string]string, name, value string) bool {
	want, ok := terms[name]
	return !ok || value != "" && strings.EqualFold(want, value)
}

// wanted reports whether the response should have an attribute.
func wanted(r *http.Request, name string) bool {
	query := r.URL.Query()
	lists := func(parameter string) bool {
		return slices.ContainsFunc(strings.Split(strings.Join(query[parameter], ","), ","), func(path string) bool { return strings.EqualFold(attributeName(path), name) })
	}
	return !lists("excludedAttributes") && (query.Get("attributes") == "" || lists("attributes"))
}

// resource returns a response with the attributes that have a value and are wanted.
func resource(r *http.Request, id nhi.ID, attributes protocol.ResourceAttributes) protocol.Resource {
	maps.DeleteFunc(attributes, func(name string, value any) bool { return value == "" || !wanted(r, name) })
	return protocol.Resource{ID: id.String(), Attributes: attributes}
}

// checkText checks the length of each attribute, and that the required one has a value.
func checkText(attributes protocol.ResourceAttributes, required string) error {
	for name := range attributes {
		if len(text(attributes, name)) > kind.MaxSCIMText {
			return invalid("%s is longer than %d bytes", name, kind.MaxSCIMText)
		}
	}
	if strings.TrimSpace(text(attributes, required)) == "" {
		return invalid("%s is required", required)
	}
	return nil
}

func text(attributes map[string]any, name string) string {
	value, _ := attributes[name].(string)
	return value
}

// applyOperation applies a PATCH operation to an attribute with a single value.
func applyOperation(attributes protocol.ResourceAttributes, op protocol.PatchOperation) {
	for _, name := range []string{"userName", "displayName", "externalId", "active"} {
		if !strings.EqualFold(name, op.Path.AttributePath.AttributeName) {
			continue
		}
		if attributes[name] = op.Value; op.Op == protocol.PatchOperationRemove {
			delete(attributes, name)
		}
	}
}

// parseID returns zero, which no resource has, for text that is not an ID.
func parseID(text string) nhi.ID {
	if id, err := nhi.ParseID(text); err == nil {
		return id
	}
	return nhi.ID{}
}
