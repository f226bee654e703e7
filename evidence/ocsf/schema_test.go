package ocsf

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/test/shared"
)

// schema reads the source files of the OCSF schema. It applies no profiles.
type schema struct {
	t                      *testing.T
	definitions            map[string]object // by "events/NAME" and "objects/NAME"
	dictionary, categories object
}

func loadSchema(t *testing.T) *schema {
	dir := shared.Path(t, "conformance", "ocsf-schema-"+Version)
	read := func(name string) (v object) {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			err = json.Unmarshal(text, &v)
		}
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	if got := read("version.json")["version"]; got != Version {
		t.Fatalf("got schema version %v", got)
	}
	s := &schema{t, map[string]object{}, read("dictionary.json"), at(read("categories.json"), "attributes")}
	for _, group := range []string{"events", "objects"} {
		err := fs.WalkDir(os.DirFS(dir), group, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".json") {
				d := read(path)
				s.definitions[fmt.Sprint(group, "/", d["name"])] = d
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func at(o object, path ...string) object {
	for _, key := range path {
		o, _ = o[key].(object)
	}
	return o
}

func merge(base, over object) object {
	out := object{}
	maps.Copy(out, base)
	for key, v := range over {
		if inner, ok := v.(object); ok && key != "constraints" {
			v = merge(at(out, key), inner)
		}
		out[key] = v
	}
	return out
}

// resolve returns a definition with everything that it inherits.
func (s *schema) resolve(group string, name any) object {
	d := s.definitions[fmt.Sprint(group, "/", name)]
	if d["extends"] == nil {
		return d
	}
	return merge(s.resolve(group, d["extends"]), d)
}

// validateEvent returns the violations of the class that an event names.
func (s *schema) validateEvent(e object) []string {
	for name := range s.definitions {
		name, ok := strings.CutPrefix(name, "events/")
		if !ok {
			continue
		}
		class := s.resolve("events", name)
		category := at(s.categories, fmt.Sprint(class["category"]))
		uid, ok := s.definitions["events/"+name]["uid"].(float64)
		if !ok || category == nil || category["uid"].(float64)*1000+uid != e["class_uid"] {
			continue
		}
		// The schema's compiler derives these enumerations.
		activity := at(class, "attributes", "activity_id", "enum", fmt.Sprint(e["activity_id"]))
		only := func(id float64, caption any) object {
			return object{"enum": object{fmt.Sprint(id): object{"caption": caption}}}
		}
		classUID := e["class_uid"].(float64)
		class = merge(class, object{"attributes": object{
			"category_uid": only(category["uid"].(float64), category["caption"]),
			"class_uid":    only(classUID, class["caption"]),
			"type_uid":     only(classUID*100+e["activity_id"].(float64), fmt.Sprint(class["caption"], ": ", activity["caption"])),
		}})
		return s.validate(name, class, e)
	}
	return []string{"unknown class"}
}

func (s *schema) validate(path string, definition, value object) (problems []string) {
	bad := func(key, problem string) { problems = append(problems, path+"."+key+" "+problem) }
	attributes := at(definition, "attributes")
	for key := range attributes {
		if at(attributes, key)["requirement"] == "required" && value[key] == nil {
			bad(key, "is required")
		}
	}
	if keys, ok := at(definition, "constraints")["at_least_one"].([]any); ok && !slices.ContainsFunc(keys, func(k any) bool { return value[k.(string)] != nil }) {
		bad(fmt.Sprint(keys), "needs at least one")
	}
	for key, v := range value {
		attribute := merge(at(s.dictionary, "attributes", key), at(attributes, key))
		if attributes[key] == nil || attribute["@deprecated"] != nil {
			bad(key, "is unknown or deprecated")
			continue
		}
		if values := at(attribute, "enum"); values != nil {
			caption, sibling := at(values, fmt.Sprint(v))["caption"], value[fmt.Sprint(attribute["sibling"])]
			if caption == nil || sibling != nil && sibling != caption && v != float64(otherID) {
				bad(key, fmt.Sprintf("%v with caption %v is not in the enumeration", v, sibling))
			}
		}
		items, isArray := v.([]any)
		if isArray != (attribute["is_array"] == true) {
			bad(key, "has the wrong shape")
		} else if !isArray {
			items = []any{v}
		}
		typ := attribute["type"].(string)
		if base, ok := at(s.dictionary, "types", "attributes", typ)["type"].(string); ok {
			typ = base
		}
		for _, item := range items {
			var ok bool
			switch item := item.(type) {
			case string:
				ok = typ == "string_t"
			case bool:
				ok = typ == "boolean_t"
			case float64:
				ok = item == math.Trunc(item) && (typ == "long_t" || typ == "integer_t" && item <= math.MaxInt32)
			case object:
				if ok = !strings.HasSuffix(typ, "_t"); ok && typ != "object" {
					problems = append(problems, s.validate(path+"."+key, s.resolve("objects", typ), item)...)
				}
			}
			if !ok {
				bad(key, "is not of type "+typ)
			}
		}
	}
	return problems
}

func TestEventsMatchTheSchema(t *testing.T) {
	s := loadSchema(t)
	decode := func(e *Event) (v object) {
		line, err := e.encode(maxMessage)
		if err == nil {
			err = json.Unmarshal(line, &v)
		}
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	events := map[string]*Event{
		"truncated": large(t, 1), "assignment": roleChange(t, 1, demotion).second, "same roles": roleChange(t, 1, new(ledger.RoleChange)),
	}
	for _, sample := range samples(t) {
		events[sample.name] = convert(t, sample.entry)
	}
	for _, c := range readableCases(t) {
		events[c.message] = convert(t, c.entry)
	}
	for name, e := range events {
		if problems := s.validateEvent(decode(e)); len(problems) > 0 {
			t.Errorf("%s: %q", name, problems)
		}
	}

	for want, edit := range map[string]func(object){
		"src_endpoint is required":  func(e object) { delete(e, "src_endpoint") },
		"product is required":       func(e object) { delete(at(e, "metadata"), "product") },
		"needs at least one":        func(e object) { e["actor"] = object{} },
		"privileges is unknown":     func(e object) { e["privileges"] = []any{} },
		"severity_id 2 with":        func(e object) { e["severity_id"] = 2.0 },
		"type_uid 600301 with":      func(e object) { e["type_uid"] = 600301.0 },
		"time is not of type long_": func(e object) { e["time"] = "now" },
	} {
		e := decode(usage(t, 1))
		edit(e)
		if got := strings.Join(s.validateEvent(e), "; "); !strings.Contains(got, want) {
			t.Errorf("planted error: got %q, want %q", got, want)
		}
	}
}
