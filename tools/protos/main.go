// Command protos writes what is made of the .proto files below a folder, Go beside each source and one description of the REST API, with
// the plugins that the repository's go.mod pins; with -check it writes nothing and fails when a file is not what its source says.
// It treats docs/reference/grpc.md the same way.
//
//	protos [-check] FOLDER INCLUDE…
//
// buf would do the same, and lints what people change (make generate); building it takes minutes, which every change would wait for.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/pluginpb"
)

// restFile says which methods have which paths over HTTP; FOLDER is what run is given.
const restFile = "FOLDER/creto/v1/rest.yaml"

// importsDir has the third-party files that the sources import. Their Go code is in other modules.
const importsDir = "buf"

// plugins are `tool` lines of go.mod, each with its parameters.
var plugins = []struct{ name, options string }{
	{"protoc-gen-go", "paths=source_relative"},
	{"protoc-gen-go-grpc", "paths=source_relative"},
	{"protoc-gen-grpc-gateway", "paths=source_relative,grpc_api_configuration=" + restFile},
	{"protoc-gen-openapiv2", "allow_merge=true,merge_file_name=creto/v1/openapi,disable_default_errors=true,json_names_for_fields=false,openapi_configuration=FOLDER/creto/v1/openapi.yaml,grpc_api_configuration=" + restFile},
}

func main() {
	check := flag.Bool("check", false, "write nothing, fail when a file is not what its source says")
	flag.Parse()
	if err := run(context.Background(), flag.Arg(0), flag.Args(), *check); err != nil {
		fmt.Fprintln(os.Stderr, "protos:", err)
		os.Exit(1)
	}
}

// run generates the Go of what is below the folder. Imports are looked for in the includes.
func run(ctx context.Context, folder string, includes []string, check bool) error {
	var sources []string
	stale := make(map[string]bool) // generated files that no source has made yet
	err := filepath.WalkDir(folder, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() && (strings.HasPrefix(e.Name(), ".") || e.Name() == importsDir) {
			return fs.SkipDir
		}
		name, err := filepath.Rel(folder, path)
		switch {
		case err != nil:
			return err
		case strings.HasSuffix(name, ".proto"):
			sources = append(sources, filepath.ToSlash(name))
		case strings.HasSuffix(name, ".pb.go"), strings.HasSuffix(name, ".pb.gw.go"), strings.HasSuffix(name, ".swagger.json"):
			stale[filepath.ToSlash(name)] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(sources) == 0 {
		return fmt.Errorf("%s has no .proto files", folder)
	}
	req, err := request(ctx, sources, includes)
	if err != nil {
		return err
	}
	for _, plugin := range plugins {
		req.Parameter = proto.String(strings.ReplaceAll(plugin.options, "FOLDER", folder))
		resp, err := generate(ctx, plugin.name, req)
		if err != nil {
			return fmt.Errorf("%s: %w", plugin.name, err)
		}
		for _, f := range resp.File {
			path := filepath.Join(folder, f.GetName())
			if !check {
				if err := os.WriteFile(path, []byte(f.GetContent()), 0o644); err != nil {
					return err
				}
			}
			if have, err := os.ReadFile(path); err == nil && bytes.Equal(have, []byte(f.GetContent())) {
				delete(stale, f.GetName())
			} else {
				stale[f.GetName()] = true
			}
		}
	}
	err = writeReference(req, check)
	for name := range stale {
		err = errors.Join(err, fmt.Errorf("%s/%s is not what its source says; run make generate", folder, name))
	}
	return err
}

// request compiles the sources into what protoc would send to a plugin.
func request(ctx context.Context, sources, includes []string) (*pluginpb.CodeGeneratorRequest, error) {
	c := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{ImportPaths: includes}),
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	files, err := c.Compile(ctx, sources...)
	if err != nil {
		return nil, err
	}
	req := &pluginpb.CodeGeneratorRequest{FileToGenerate: sources}
	seen := make(map[string]bool)
	var add func(f protoreflect.FileDescriptor)
	add = func(f protoreflect.FileDescriptor) { // what is imported comes first
		if seen[f.Path()] {
			return
		}
		seen[f.Path()] = true
		for i := range f.Imports().Len() {
			add(f.Imports().Get(i).FileDescriptor)
		}
		req.ProtoFile = append(req.ProtoFile, protodesc.ToFileDescriptorProto(f))
	}
	for _, f := range files {
		add(f)
	}
	return req, nil
}

// generate runs a plugin that tools/generate.sh has built, which is given a request and prints a response.
func generate(ctx context.Context, plugin string, req *pluginpb.CodeGeneratorRequest) (*pluginpb.CodeGeneratorResponse, error) {
	b, err := proto.Marshal(req)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join("bin", "tools", plugin))
	cmd.Stdin, cmd.Stderr = bytes.NewReader(b), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, err
	}
	resp := new(pluginpb.CodeGeneratorResponse)
	if err := proto.Unmarshal(out, resp); err != nil {
		return nil, err
	}
	if resp.GetError() != "" {
		return nil, errors.New(resp.GetError())
	}
	return resp, nil
}
