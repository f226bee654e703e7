// Command nodeconfig prints the node.yaml reference from the field comments of the Config type.
//
//	nodeconfig CONFIG.go
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"reflect"
	"strings"
)

//go:embed intro.md.txt
var intro string

var scalarNames = map[string]string{
	"string": "string", "bool": "boolean", "*bool": "boolean", "int": "integer", "int64": "integer",
	"time.Duration": "duration", "nhi.ID": "ID", "[]string": "list of strings", "[]nhi.ID": "list of IDs",
}

// A setting is one key of node.yaml.
type setting struct {
	key, kind, comment string
	structName         string // the Go type that has the children
	children           []setting
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: nodeconfig CONFIG.go")
		os.Exit(2)
	}
	settings, err := load(os.Args[1])
	if err != nil {
		fmt.Fprintf(os.Stderr, "nodeconfig: %s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
	fmt.Print(intro, "\n## General\n\n")
	for _, s := range settings {
		if s.children == nil {
			printItems(s)
		}
	}
	for _, s := range settings {
		if s.children != nil {
			fmt.Printf("\n## %s\n\n%s\n", s.key, s.comment)
			printItems(s.children...)
		}
	}
}

func printItems(settings ...setting) {
	for i, s := range settings {
		fmt.Printf("- `%s` (%s): %s", s.key, s.kind, strings.ReplaceAll(strings.TrimSpace(s.comment), "\n", " "))
		if i > 0 && s.kind == "map" && s.structName == settings[i-1].structName {
			fmt.Printf(" Each entry takes the keys of `%s`.\n", settings[i-1].key)
			continue
		}
		fmt.Println()
		printItems(s.children...)
	}
}

func load(path string) ([]setting, error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
	if err != nil {
		return nil, err
	}
	structs := make(map[string]*ast.StructType)
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			structs[spec.Name.Name], _ = spec.Type.(*ast.StructType)
		}
	}
	if structs["Config"] == nil {
		return nil, errors.New("no Config struct")
	}
	return settingsOf(structs, "Config", "")
}

// settingsOf lists the fields of a struct and fails if one cannot be documented.
func settingsOf(structs map[string]*ast.StructType, name, prefix string) ([]setting, error) {
	var settings []setting
	for _, field := range structs[name].Fields.List {
		if len(field.Names) == 1 && !field.Names[0].IsExported() { // not a setting
			continue
		}
		if field.Tag == nil || field.Doc == nil {
			return nil, fmt.Errorf("field %v of %s needs a yaml tag and a comment above it", field.Names, name)
		}
		key, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("yaml"), ",")
		if key == "-" {
			continue
		}
		s := setting{key: prefix + key, kind: "object", comment: field.Doc.Text()}
		element, separator := field.Type, "."
		switch t := field.Type.(type) {
		case *ast.StarExpr:
			element = t.X
		case *ast.ArrayType:
			element, separator, s.kind = t.Elt, "[].", "list"
		case *ast.MapType:
			element, separator, s.kind = t.Value, ".ID.", "map"
		}
		if scalar, ok := scalarNames[types.ExprString(field.Type)]; ok {
			s.kind = scalar
		} else if child := types.ExprString(element); structs[child] != nil {
			s.structName = child
			var err error
			if s.children, err = settingsOf(structs, child, s.key+separator); err != nil {
				return nil, err
			}
		} else {
			return nil, fmt.Errorf("%s: add type %s to scalarNames", s.key, types.ExprString(field.Type))
		}
		settings = append(settings, s)
	}
	return settings, nil
}
