package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"html/template"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
)

// packagePath is what is built for the page.
const packagePath = "github.com/creto-systems/creto/cmd/verifypage/wasm"

//go:embed page.html
var pageText string

//go:embed page.css
var pageStyle string

//go:embed page.js
var pageScript string

//go:embed worker.js
var workerScript string

func main() {
	out := flag.String("o", "verify.html", "file to write")
	version := flag.String("version", "development", "version that the page names")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	page, err := build(ctx, *version)
	if err == nil {
		err = os.WriteFile(*out, page, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "write page:", err)
		os.Exit(1)
	}
	fmt.Printf("%x  %s\n", sha256.Sum256(page), *out)
}

// build makes the page.
func build(ctx context.Context, version string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "creto-page-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) // a folder of its own
	program := filepath.Join(dir, "verify.wasm")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, packagePath)
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build verifier: %w\n%s", err, said)
	}
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("find the Go runtime: %w", err)
	}
	runtime, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", "wasm_exec.js"))
	if err != nil {
		return nil, fmt.Errorf("read the Go runtime: %w", err)
	}
	wasm, err := os.Open(program)
	if err != nil {
		return nil, err
	}
	defer wasm.Close()
	packed, err := pack(wasm)
	if err != nil {
		return nil, fmt.Errorf("pack verifier: %w", err)
	}
	return render(packed, string(runtime), version)
}

// pack compresses and encodes; the same bytes give the same text.
func pack(r io.Reader) (string, error) {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.Copy(w, r); err != nil {
		return "", err
	}
	if err := w.Close(); err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(b.Bytes()), nil
}

func render(packed, runtime, version string) ([]byte, error) {
	for _, s := range []string{runtime, workerScript, pageScript} {
		if strings.Contains(s, "</script") {
			return nil, errors.New("a script that ends itself")
		}
	}
	t, err := template.New("page").Parse(pageText)
	if err != nil {
		return nil, fmt.Errorf("parse page: %w", err)
	}
	var b bytes.Buffer
	// All of it is ours.
	err = t.Execute(&b, map[string]any{
		"Version": version, "Style": template.CSS(pageStyle), "Runtime": template.HTML("<script type=\"text/plain\" id=\"runtime\">" + runtime + "</script>"),
		"Worker": template.HTML("<script type=\"text/plain\" id=\"worker\">" + workerScript + "</script>"),
		"Packed": template.HTML("<script type=\"text/plain\" id=\"verifier\">" + packed + "</script>"), "Script": template.HTML("<script>" + pageScript + "</script>"),
	})
	return b.Bytes(), err
}
