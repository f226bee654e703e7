package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"
)

const referencePath = "docs/reference/grpc.md"

//go:embed intro.md.txt
var referenceIntro string

// writeReference writes the gRPC reference. With check, it only fails if the page is out of date.
func writeReference(req *pluginpb.CodeGeneratorRequest, check bool) error {
	page, err := renderReference(req)
	if err != nil {
		return err
	}
	if !check {
		return os.WriteFile(referencePath, page, 0o644)
	}
	if have, err := os.ReadFile(referencePath); err != nil || !bytes.Equal(have, page) {
		return fmt.Errorf("%s is out of date; run make generate", referencePath)
	}
	return nil
}

func renderReference(req *pluginpb.CodeGeneratorRequest) ([]byte, error) {
	files, err := protodesc.NewFiles(&descriptorpb.FileDescriptorSet{File: req.ProtoFile})
	if err != nil {
		return nil, err
	}
	var index, services bytes.Buffer
	types := make(map[string]string)
	for _, path := range req.FileToGenerate {
		file, err := files.FindFileByPath(path)
		if err != nil {
			return nil, err
		}
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			fmt.Fprintf(&index, "- %s\n", link(service))
			if err := renderService(&services, service); err != nil {
				return nil, err
			}
		}
		renderTypes(types, file.Messages(), file.Enums())
	}
	page := fmt.Appendf(nil, "%s\n## Services\n\n%s%s\n## Types\n", referenceIntro, &index, &services)
	for _, name := range slices.Sorted(maps.Keys(types)) {
		page = append(page, types[name]...)
	}
	return page, nil
}

func renderService(out *bytes.Buffer, service protoreflect.ServiceDescriptor) error {
	out.WriteString(heading(service) + "| Method | Request | Response | Description |\n|---|---|---|---|\n")
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		if comment(m) == "" {
			return fmt.Errorf("%s needs a comment for %s", m.FullName(), referencePath)
		}
		request, response := link(m.Input()), link(m.Output())
		if m.IsStreamingClient() {
			request = "stream " + request
		}
		if m.IsStreamingServer() {
			response = "stream " + response
		}
		out.WriteString(row(m, request, response, comment(m)))
	}
	return nil
}

// renderTypes adds a section for each message and enum, including nested ones.
func renderTypes(sections map[string]string, messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range enums.Len() {
		enum := enums.Get(i)
		table := "| Value | Number | Description |\n|---|---|---|\n"
		for j := range enum.Values().Len() {
			v := enum.Values().Get(j)
			table += row(v, fmt.Sprint(v.Number()), comment(v))
		}
		sections[localName(enum)] = heading(enum) + table
	}
	for i := range messages.Len() {
		if m := messages.Get(i); !m.IsMapEntry() {
			sections[localName(m)] = heading(m) + fieldTable(m.Fields())
			renderTypes(sections, m.Messages(), m.Enums())
		}
	}
}

func fieldTable(fields protoreflect.FieldDescriptors) string {
	if fields.Len() == 0 {
		return "No fields.\n"
	}
	table := "| Field | Type | Description |\n|---|---|---|\n"
	for i := range fields.Len() {
		f := fields.Get(i)
		description := comment(f)
		if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
			description += fmt.Sprintf(" %s Part of oneof `%s`.", comment(oneof), oneof.Name())
		}
		if rules := constraints(f.Options().ProtoReflect(), ""); len(rules) > 0 {
			description += " Constraints: " + strings.Join(rules, ", ") + "."
		}
		table += row(f, fieldType(f), description)
	}
	return table
}

// constraints lists the buf.validate rules in a field's options, such as `max_len: 64`.
func constraints(options protoreflect.Message, prefix string) []string {
	var rules []string
	for f, v := range options.Range {
		switch {
		case f.ParentFile().Package() != "buf.validate", f.Name() == "defined_only":
		case f.IsList():
			var values []string
			for i := range v.List().Len() {
				values = append(values, v.List().Get(i).String())
			}
			rules = append(rules, fmt.Sprintf("`%s%s: %s`", prefix, f.Name(), strings.Join(values, ", ")))
		case f.Name() == "items":
			rules = append(rules, constraints(v.Message(), "items.")...)
		case f.Message() != nil:
			rules = append(rules, constraints(v.Message(), prefix)...)
		default:
			rules = append(rules, fmt.Sprintf("`%s%s: %v`", prefix, f.Name(), v))
		}
	}
	slices.Sort(rules)
	return rules
}

func fieldType(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.IsMap():
		return "map of " + fieldType(f.MapKey()) + " to " + fieldType(f.MapValue())
	case f.Message() != nil:
		name = link(f.Message())
	case f.Enum() != nil:
		name = link(f.Enum())
	}
	switch {
	case f.IsList():
		return "repeated " + name
	case f.HasOptionalKeyword():
		return "optional " + name
	}
	return name
}

func heading(d protoreflect.Descriptor) string {
	return "\n" + strings.TrimSpace("### "+localName(d)+"\n\n"+comment(d)) + "\n\n"
}

func row(d protoreflect.Descriptor, cells ...string) string {
	for i, cell := range cells {
		cells[i] = strings.ReplaceAll(strings.Join(strings.Fields(cell), " "), "|", `\|`)
	}
	return fmt.Sprintf("| `%s` | %s |\n", d.Name(), strings.Join(cells, " | "))
}

func link(d protoreflect.Descriptor) string {
	name := localName(d)
	return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(strings.ReplaceAll(name, ".", "")))
}

func localName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), string(d.ParentFile().Package())+".")
}

func comment(d protoreflect.Descriptor) string {
	text := d.ParentFile().SourceLocations().ByDescriptor(d).LeadingComments
	return strings.ReplaceAll(strings.TrimSpace(text), "\n ", "\n")
}
