package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// sampleDocs shows every name of the samples, except the undocumented calls.
const sampleDocs = " sample.api LIMIT Base DeniedError connect Budget Client spend watch Options key Result index "

// The samples define some names a second time in another file, so that one edit can move them.
var pythonSample = map[string]string{
	"sample/__init__.py": `from .api import Client, DeniedError
__all__ = ["Client", "DeniedError"]
`,
	"sample/_impl.py": "class Base(Exception): ...\ndef connect(url, timeout=1): ...\nclass Narrow(ValueError): ...\n",
	"sample/api.py": `from dataclasses import dataclass
from typing import TYPE_CHECKING
LIMIT = 10
class Base(Exception): ...
class DeniedError(Base): ...
def connect(url, timeout=1): ...
@dataclass
class Budget:
    limit: int
    meter: str = "tokens"
class Client:
    def __init__(self, url):
        self.url = url
    def spend(self, meter, amount, *, key=None): ...
    def _send(self): ...
    def undocumented_call(self): ...
`,
}

// TestPythonAPI compares the names and signatures of the Python packages with the release's.
func TestPythonAPI(t *testing.T) {
	lane.E2E(t)
	const connect = "def connect(url, timeout=1): ..."
	d, docsFile := releaseDocs(t)+sampleDocs, filepath.Join(t.TempDir(), "docs")
	writeText(t, docsFile, string(d))
	sdkCheck{
		command: []string{lane.Python(t), "testdata/python_api.py", docsFile},
		docs:    d,
		sdk:     "sdk/python",
		copied:  []string{"creto", "creto_verify", "pytest_creto.py"},
		file:    "creto/client.py",
		planted: edit{"class AsyncClient", "class OtherClient", "AsyncClient"},
		sample:  pythonSample, sampleFile: "sample/api.py",
		edits: []edit{
			{"key=None", "key=None, note=None", ""},
			{"_send", "_post", ""},
			{"undocumented_call", "renamed", ""},
			{"self.url = url", "self.url = url.strip()", ""},
			{connect, "from ._impl import connect", ""},
			{"class Base(Exception): ...", "from ._impl import Base", ""},
			{connect, "if TYPE_CHECKING:\n    from ._impl import connect", "connect: Name exists only for type checkers"},
			{connect, "from ._impl import Narrow as connect", "different kind"},
			{connect, "from ._missing import connect", "connect: Imported name cannot be resolved"},
			{connect, "", "connect: Public object was removed"},
			{"def spend", "async def spend", "spend: Function changed between sync and async"},
			{"meter, amount", "amount, meter", "spend(meter): Positional parameter was moved"},
			{"key=None", "id=None", "spend(key): Parameter was removed"},
			{"key=None", "key", "spend(key): Parameter is now required"},
			{"(self, url)", "(self, url, token)", "__init__"},
			{"timeout=1", "timeout=2", "connect(timeout): Parameter default was changed"},
			{`"tokens"`, `"calls"`, "(meter): Parameter default was changed"},
			{"LIMIT = 10", "MAXIMUM = 10", "LIMIT: Public object was removed"},
			{"DeniedError(Base)", "DeniedError(Exception)", "no longer derives from Base"},
		},
	}.run(t)
}

var typeScriptSample = map[string]string{
	"package.json": `{"type": "module", "exports": {".": {"types": "./dist/index.d.ts"}}}`,
	"tsconfig.json": `{"include": ["src"], "compilerOptions": {"rootDir": "src", "module": "nodenext", "lib": ["es2023"],
		"types": [], "strict": true, "declaration": true, "stripInternal": true}}`,
	"src/impl.ts": "export class Base extends Error {}\n",
	"src/index.ts": `export class Base extends Error {}
		import { Base as Moved } from "./impl.js";
		export class DeniedError extends Moved {}
		export interface Options { key?: string; mode: "fast" | "safe" }
		export interface Result { index: bigint; state: "open" | "closed" }
		export class Client {
			#token = "";
			/** @internal */ send(): void {}
			async spend(meter: string, options?: Options): Promise<Result[]> { return []; }
			undocumentedCall(): void {}
			watch(listener: (r: Result) => void): void {}
		}`,
}

// TestTypeScriptAPI compares the declarations of the TypeScript package with the release's.
func TestTypeScriptAPI(t *testing.T) {
	lane.System(t)
	modules, err := filepath.Abs(filepath.Join(moduleRoot, "bin/typescript/node_modules"))
	check(t, err)
	if _, err := os.Stat(filepath.Join(modules, ".ready")); err != nil {
		lane.Missing(t, "the packages of sdk/typescript are not installed; run make typescript-env")
	}
	const base = "export class Base extends Error {}"
	sdkCheck{
		command: []string{lane.Program(t, "node"), "testdata/typescript_api.mjs", modules},
		docs:    releaseDocs(t) + sampleDocs,
		sdk:     "sdk/typescript",
		copied:  []string{"src", "package.json", "tsconfig.json"},
		file:    "src/types.ts",
		planted: edit{`"account" | "delegation"`, `"account"`, `Level: no longer includes "delegation"`},
		sample:  typeScriptSample, sampleFile: "src/index.ts",
		edits: []edit{
			{"key?: string", "key?: string | number; note?: string", ""},
			{"index: bigint", "index: bigint; time: Date", ""},
			{`"closed"`, `"closed" | "held"`, ""},
			{"options?: Options", "options?: Options, more?: number", ""},
			{"(r: Result)", "(r: Result, last: boolean)", ""},
			{"send()", "post()", ""},
			{"undocumentedCall", "renamed", ""},
			{base, `export { Base } from "./impl.js";`, ""},
			{base, `export type { Base } from "./impl.js";`, "Base: is now only a type"},
			{base, `export type * from "./impl.js";`, "Base: is now only a type"},
			{base, "", "Base: removed"},
			{"extends Moved", "extends Error", "no longer extends Base"},
			{"watch(", "listen(", "Client.watch: removed"},
			{"key?: string;", "", "Options.key: removed"},
			{"key?: string", "key: string", "spend(options).key: is now required"},
			{"key?: string", "key?: string; note: string", "spend(options).note: new required property"},
			{`"fast" | "safe"`, `"fast"`, `no longer includes "safe"`},
			{"index: bigint", "index: number", "index: changed from bigint to number"},
			{"index: bigint", "index: bigint | undefined", "index: can now be undefined"},
			{", options?: Options", "", "spend(options): removed"},
			{"options?: Options", "options: Options", "spend(options): is now required"},
			{"meter: string", `meter: "tokens"`, "spend(meter): changed from string"},
		},
	}.run(t)
}

// sdkCheck runs a script that compares pairs of directories, and prints the breaks of each pair as
// JSON. One process compares the SDK and all planted changes.
type sdkCheck struct {
	command []string
	docs    docs
	sdk     string   // directory, relative to the module
	copied  []string // the SDK's files and directories that the script reads

	file    string // of the released SDK
	planted edit   // in file

	sample     map[string]string // a small package, by file name
	sampleFile string
	edits      []edit // in sampleFile
}

// declaration finds the name that a change is about: "spend" in "Client.spend(key): removed", and the
// class for a special method such as __init__.
var declaration = regexp.MustCompile(`^(?:[^:(\[]*?\.)??([^.:(\[]+)(?:\.__\w+__)?\.?[:(\[]`)

// isUndocumented reports whether a change is about a name that the docs do not show. "Client().send"
// is a member of the constructor's result, so that change is about "send".
func (c sdkCheck) isUndocumented(change string) bool {
	name := declaration.FindStringSubmatch(strings.ReplaceAll(change, "()", ""))
	return name != nil && !c.docs.show(name[1])
}

func (c sdkCheck) run(t *testing.T) {
	source := releaseSource(t)
	released, broken := c.copySDK(t, source), c.copySDK(t, source)
	c.planted.applyToFile(t, filepath.Join(broken, c.file))
	dirs := []string{released, c.copySDK(t, moduleRoot), released, broken}
	sample := c.writeSample(t)
	for _, e := range c.edits {
		dir := c.writeSample(t)
		e.applyToFile(t, filepath.Join(dir, c.sampleFile))
		dirs = append(dirs, sample, dir)
	}

	cmd := exec.CommandContext(t.Context(), c.command[0], append(c.command[1:], dirs...)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check(t, err)
	var reports [][]string
	check(t, json.Unmarshal(out, &reports))
	if len(reports) != len(dirs)/2 {
		t.Fatalf("got %d reports, want %d", len(reports), len(dirs)/2)
	}
	for i := range reports {
		reports[i] = slices.DeleteFunc(reports[i], c.isUndocumented)
	}
	failOnBreaks(t, reports[0])
	for i, e := range append([]edit{c.planted}, c.edits...) {
		e.expect(t, reports[i+1])
	}
}

func (c sdkCheck) copySDK(t *testing.T, root string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range c.copied {
		from, to := filepath.Join(root, c.sdk, name), filepath.Join(dir, name)
		if filepath.Ext(name) == "" {
			check(t, os.CopyFS(to, os.DirFS(from)))
		} else {
			writeText(t, to, readText(t, from))
		}
	}
	return dir
}

func (c sdkCheck) writeSample(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range c.sample {
		writeText(t, filepath.Join(dir, name), text)
	}
	return dir
}
