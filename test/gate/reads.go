package main

import (
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"slices"
	"strconv"
)

// declaredInputs returns the patterns in a file's calls of lane.Reads and lane.PackageReads.
func declaredInputs(file *ast.File) (ofFile, ofPackage []string, err error) {
	add := func(patterns []string, args []ast.Expr) []string {
		for _, arg := range args {
			pattern, quoteErr := strconv.Unquote(types.ExprString(arg))
			if quoteErr != nil {
				err = fmt.Errorf("the input %s must be a string literal", types.ExprString(arg))
			}
			patterns = append(patterns, pattern)
		}
		return patterns
	}
	for node := range ast.Preorder(file) {
		call, ok := node.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 {
			continue
		}
		switch laneFunction(call) {
		case "Reads":
			ofFile = add(ofFile, call.Args[1:])
		case "PackageReads":
			ofPackage = add(ofPackage, call.Args)
		}
	}
	return ofFile, ofPackage, err
}

// reads reports whether a file is a test's own, or one that it declares as an input.
func (t test) reads(file string) bool {
	if t.subtest != "" && isSubtestFile(file) {
		return file == t.file // scripts and guides are independent of each other
	}
	return file == t.file || matchAny(file, t.inputs)
}

// hasReaders reports whether a test declares a file as an input, other than by declaring all files.
func hasReaders(file string, tests []test) bool {
	return slices.ContainsFunc(tests, func(t test) bool { return !slices.Contains(t.inputs, ".") && matchAny(file, t.inputs) })
}

// matchAny reports whether a pattern matches name or a directory that contains it.
func matchAny(name string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		for dir := name; ; dir = path.Dir(dir) {
			if ok, _ := path.Match(pattern, dir); ok || dir == "." {
				return ok
			}
		}
	})
}
