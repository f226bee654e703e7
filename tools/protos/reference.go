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
	ref := reference{types: make(map[string]string), uses: make(map[protoreflect.FullName]int)}
	var all []protoreflect.ServiceDescriptor
	for _, path := range req.FileToGenerate {
		file, err := files.FindFileByPath(path)
		if err != nil {
			return nil, err
		}
		for i := range file.Services().Len() {
			all = append(all, file.Services().Get(i))
			ref.countUses(file.Services().Get(i).Methods())
		}
		ref.addTypes(file.Messages(), file.Enums())
	}
	var index, services bytes.Buffer
	for _, service := range all {
		fmt.Fprintf(&index, "- %s\n", link(service))
		if err := ref.renderService(&services, service); err != nil {
			return nil, err
		}
	}
	page := fmt.Appendf(nil, "%s\n%s\n## Services\n\n%s%s\n## Types\n",
		referenceIntro, strings.Join(commonFields, ""), &index, &services)
	for _, name := range slices.Sorted(maps.Keys(ref.types)) {
		page = append(page, ref.types[name]...)
	}
	return page, nil
}

// A reference collects the types of the page.
type reference struct {
	types map[string]string             // the sections under "Types", by local name
	uses  map[protoreflect.FullName]int // how many fields, requests and responses have each type
}

func (r reference) countUses(methods protoreflect.MethodDescriptors) {
	for i := range methods.Len() {
		r.uses[methods.Get(i).Input().FullName()]++
		r.uses[methods.Get(i).Output().FullName()]++
	}
}

func (r reference) renderService(out *bytes.Buffer, service protoreflect.ServiceDescriptor) error {
	fmt.Fprintf(out, "%s\n", strings.TrimRight(heading(service), "\n"))
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		if comment(m) == "" {
			return fmt.Errorf("%s needs a comment for %s", m.FullName(), referencePath)
		}
		fmt.Fprintf(out, "\n#### %s\n\n%s\n", localName(m), summary(m))
		out.WriteString(r.message(m, "Request", m.Input(), m.IsStreamingClient()))
		out.WriteString(r.message(m, "Response", m.Output(), m.IsStreamingServer()))
	}
	return nil
}

// message describes a method's request or response. One that is named after the method and used
// nowhere else moves here from "Types".
func (r reference) message(method protoreflect.MethodDescriptor, role string, m protoreflect.MessageDescriptor, stream bool) string {
	label := role
	if stream {
		label += " stream"
	}
	if r.uses[m.FullName()] > 1 || localName(m) != string(method.Name())+role {
		return fmt.Sprintf("\n%s: %s\n", label, link(m))
	}
	delete(r.types, localName(m))
	separator := "\n\n"
	fields := fieldList(m)
	if strings.Count(fields, "\n") == 1 && comment(m) == "" { // one item needs no list
		separator, fields = " ", strings.TrimPrefix(fields, "- ")
	}
	return "\n" + strings.TrimSpace(label+": "+summary(m)) + separator + fields
}

// addTypes adds a section for each message and enum, including nested ones.
func (r reference) addTypes(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range enums.Len() {
		enum := enums.Get(i)
		var list string
		for j := range enum.Values().Len() {
			v := enum.Values().Get(j)
			list += item(v.Name(), fmt.Sprint(v.Number()), comment(v))
		}
		r.types[localName(enum)] = heading(enum) + list
	}
	for i := range messages.Len() {
		m := messages.Get(i)
		for j := range m.Fields().Len() {
			if used := m.Fields().Get(j).Message(); used != nil {
				r.uses[used.FullName()]++
			}
		}
		if !m.IsMapEntry() {
			r.types[localName(m)] = heading(m) + fieldList(m)
			r.addTypes(m.Messages(), m.Enums())
		}
	}
}

// commonFields are the fields that the page describes once. A message only names those that it
// declares in exactly this way.
var commonFields = []string{
	item("tenant", "bytes", "", "len: 16"),
	item("tenant_text", "string", "Alternative to tenant: the ID as printed by the CLI.", "max_len: 26"),
	item("account_text", "string", "Alternative to account: the ID as printed by the CLI.", "max_len: 26"),
	item("agent_text", "string", "Alternative to agent: the ID as printed by the CLI.", "max_len: 26"),
	item("link_id_text", "string", "Alternative to link_id: the ID as printed by the CLI.", "max_len: 64"),
	item("index", "optional uint64", "Read as of this log index. Unset means now."),
	item("consistency", "[Consistency](#consistency)", ""),
	item("read", "[ReadInfo](#readinfo)", ""),
	item("page_size", "uint32", "", "lte: 1000"),
	item("cursor", "string", "", "max_len: 256"),
	item("next_cursor", "string", ""),
}

// fieldList lists a message's own fields, then its oneofs and its common fields.
func fieldList(m protoreflect.MessageDescriptor) string {
	if m.Fields().Len() == 0 {
		return "No fields.\n"
	}
	var list, lastType string
	var common []string
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		line := item(f.Name(), fieldType(f), comment(f), constraints(f.Options().ProtoReflect(), "")...)
		if slices.Contains(commonFields, line) {
			common = append(common, code(f.Name()))
			continue
		}
		// Neighbors of one type that have no comment share an item.
		typ := strings.TrimPrefix(line, "- "+code(f.Name()))
		if typ == lastType && comment(f) == "" {
			list = strings.TrimSuffix(list, typ) + ", " + code(f.Name()) + typ
		} else {
			list += line
		}
		lastType = typ
	}
	for i := range m.Oneofs().Len() {
		oneof := m.Oneofs().Get(i)
		if oneof.IsSynthetic() {
			continue
		}
		var members []string
		for j := range oneof.Fields().Len() {
			members = append(members, code(oneof.Fields().Get(j).Name()))
		}
		list += oneLine(fmt.Sprintf("- Oneof %s: %s. %s", code(oneof.Name()), strings.Join(members, ", "), comment(oneof))) + "\n"
	}
	if len(common) > 0 {
		list += "- [Common](#common-fields): " + strings.Join(common, ", ") + "\n"
	}
	return list
}

// item is the list item of a field or an enum value.
func item(name protoreflect.Name, typ, description string, rules ...string) string {
	for _, rule := range rules {
		typ += ", " + code(rule)
	}
	line := fmt.Sprintf("- %s (%s)", code(name), typ)
	if description != "" {
		line += ": " + oneLine(description)
	}
	return line + "\n"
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
			rules = append(rules, fmt.Sprintf("%s%s: %s", prefix, f.Name(), strings.Join(values, ", ")))
		case f.Name() == "items":
			rules = append(rules, constraints(v.Message(), "items.")...)
		case f.Message() != nil:
			rules = append(rules, constraints(v.Message(), prefix)...)
		default:
			rules = append(rules, fmt.Sprintf("%s%s: %v", prefix, f.Name(), v))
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
	return "\n" + strings.TrimSpace("### "+localName(d)+"\n\n"+summary(d)) + "\n\n"
}

// summary returns a comment without the leading name, which its heading already shows. The name stays
// where the rest would read as a question.
func summary(d protoreflect.Descriptor) string {
	rest, ok := strings.CutPrefix(comment(d), string(d.Name())+" ")
	verb, predicate, _ := strings.Cut(rest, " ")
	switch article, _, _ := strings.Cut(predicate, " "); {
	case ok && verb == "is" && slices.Contains([]string{"a", "an", "the", "one", "this"}, article):
		rest = predicate
	case !ok, !strings.HasSuffix(verb, "s"), verb == "is", verb == "has", verb == "does":
		return comment(d)
	}
	return strings.ToUpper(rest[:1]) + rest[1:]
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func code[S ~string](text S) string { return "`" + string(text) + "`" }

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
