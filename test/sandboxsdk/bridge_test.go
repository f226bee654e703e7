//go:build unix

package sandboxsdk

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "regenerate the TypeScript SDK's copy of the kernel bridge")

const bridgeHeader = `// Code generated from sdk/python/creto/_kernel_bridge.py. DO NOT EDIT.
// To update it, run: go test ./test/sandboxsdk -run TestKernelBridgeCopy -update

/** @internal */
export const BRIDGE = `

func TestKernelBridgeCopy(t *testing.T) {
	const generated = "../../sdk/typescript/src/kernel-bridge.ts"
	escape := strings.NewReplacer(`\`, `\\`, "`", "\\`", "${", `\${`)
	want := bridgeHeader + "`" + escape.Replace(readFile(t, "../../sdk/python/creto/_kernel_bridge.py")) + "`;\n"
	if *update {
		check(t, os.WriteFile(generated, []byte(want), 0o644))
	}
	if readFile(t, generated) != want {
		t.Errorf("%s is out of date; run this test with -update", generated)
	}
}
