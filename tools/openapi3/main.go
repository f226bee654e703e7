// Command openapi3 prints the OpenAPI 3 description of the HTTP API.
//
//	openapi3 SWAGGER.json OVERLAY.yaml
//
// It converts the generated Swagger 2 document, adds the error formats, merges an overlay that
// describes the routes with custom handlers, and validates the result.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
	"github.com/getkin/kin-openapi/openapi3"
	"go.yaml.in/yaml/v3"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: openapi3 SWAGGER.json OVERLAY.yaml")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "openapi3:", err)
		os.Exit(1)
	}
}

func run(swaggerPath, overlayPath string) error {
	var swagger openapi2.T
	if err := decodeFile(swaggerPath, json.Unmarshal, &swagger); err != nil {
		return err
	}
	var overlay any
	if err := decodeFile(overlayPath, yaml.Unmarshal, &overlay); err != nil {
		return err
	}
	base, err := convert(&swagger)
	if err != nil {
		return fmt.Errorf("convert %s: %w", swaggerPath, err)
	}
	out, err := json.MarshalIndent(merge(base, overlay), "", "  ")
	if err != nil {
		return err
	}
	loader := openapi3.NewLoader()
	doc, err := loader.LoadFromData(out)
	if err != nil {
		return err
	}
	if err := doc.Validate(loader.Context); err != nil {
		return err
	}
	_, err = fmt.Printf("%s\n", out)
	return err
}

func decodeFile(path string, unmarshal func([]byte, any) error, v any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := unmarshal(data, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// convert returns the OpenAPI 3 form of a Swagger 2 document as generic JSON values.
func convert(swagger *openapi2.T) (any, error) {
	swagger.SecurityDefinitions = nil // Swagger 2 has no bearer scheme; the overlay declares it
	doc, err := openapi2conv.ToV3(swagger)
	if err != nil {
		return nil, err
	}
	routed := make(map[string]bool)
	for _, item := range doc.Paths.Map() {
		for _, op := range item.Operations() {
			op.Summary = strings.ReplaceAll(op.Summary, "\n", " ")
			describeParameters(op)
			describeResponses(op)
			routed[op.Tags[0]] = true
		}
	}
	doc.Tags = slices.DeleteFunc(doc.Tags, func(t *openapi3.Tag) bool { return !routed[t.Name] })
	data, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	var tree any
	err = json.Unmarshal(data, &tree)
	return tree, err
}

// describeParameters declares IDs in URLs as plain strings, so that generated clients do not
// base64-encode them. That makes the NAME_text parameters redundant.
func describeParameters(op *openapi3.Operation) {
	op.Parameters = slices.DeleteFunc(op.Parameters, func(p *openapi3.ParameterRef) bool {
		return strings.HasSuffix(p.Value.Name, "_text")
	})
	for _, p := range op.Parameters {
		schema := p.Value.Schema.Value
		if schema.Items != nil {
			schema = schema.Items.Value
		}
		if schema.Format == "byte" {
			schema.Format = ""
			schema.Description = "An ID or digest as printed by the CLI."
		}
	}
}

// describeResponses adds the error formats, whose schemas are in the overlay.
func describeResponses(op *openapi3.Operation) {
	success := op.Responses.Value("200").Value
	schema := success.Content["application/json"].Schema
	success.Content = openapi3.NewContentWithJSONSchemaRef(schema)
	failure := "Error"
	if schema.Ref == "" { // only the wrapper of a stream message is declared inline
		success.WithDescription("A stream of JSON objects, one per line. Each has a result, " +
			"except that a failed stream ends with an error. The HTTP status remains 200.")
		schema.Value.Properties["error"] = &openapi3.SchemaRef{Ref: "#/components/schemas/StreamStatus"}
		failure = "StreamError"
	}
	op.Responses.Set("default", &openapi3.ResponseRef{Ref: "#/components/responses/" + failure})
}

// merge merges objects recursively and concatenates arrays. Other overlay values replace the base.
func merge(base, overlay any) any {
	switch overlay := overlay.(type) {
	case map[string]any:
		if base, ok := base.(map[string]any); ok {
			for key, value := range overlay {
				base[key] = merge(base[key], value)
			}
			return base
		}
	case []any:
		if base, ok := base.([]any); ok {
			return append(base, overlay...)
		}
	}
	return overlay
}
