//go:build unix

package docs

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/lane"
)

const callTokensGuide = "docs/guides/call-tokens.md"

// badCallTokens continues the guide. The second receiver is the same file with a clock that is a minute ahead.
const badCallTokens = `
token() {
	as_bot python3 -c 'import creto, sys
c = creto.Client()
print(c.claim_approval(c.request_approval("pay", {"amount": 7}, resource=sys.argv[1], call_token=True), {"amount": 7}, call_token=True).call_token)' "$1"
}
GOOD=$(token payments) OTHER=$(token refunds)
pay "$OTHER" '{"amount": 7}'
pay "${GOOD%.*}.${OTHER##*.}" '{"amount": 7}'
PORT=$LATE_PORT python3 -c 'import datetime, jwt, runpy
class Late(datetime.datetime):
    @classmethod
    def now(cls, tz=None):
        return super().now(tz) + datetime.timedelta(seconds=60)
jwt.api_jwt.datetime = Late
runpy.run_path("payments.py")' &
PORT=$LATE_PORT pay "$GOOD" '{"amount": 7}'
pay "$GOOD" '{"amount": 7.0}'
`

func TestCallTokensGuide(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/guides/call-tokens.md", "sdk/python")
	lane.Program(t, "curl")
	lane.Program(t, "jq")
	sdk, err := filepath.Abs(filepath.Join(root, "sdk", "python"))
	if err != nil {
		t.Fatal(err)
	}
	path := strings.Join([]string{binaryDir(t), filepath.Dir(lane.Python(t)), os.Getenv("PATH")}, string(os.PathListSeparator))
	ports := unusedPorts(t, 2)
	setUp := fmt.Sprintf("export PYTHONPATH=%q PORT=%d LATE_PORT=%d\n", sdk, ports[0], ports[1])
	out, err := runScript(t, setUp+FencedScript(read(t, callTokensGuide), "sh")+badCallTokens, path)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := []string{
		"refused: Not enough segments",
		"paid 500 for dev-owner by bot",
		"refused: the token is for another call",
		"paid 60000 for dev-owner by bot",
		"refused: the token was already used",
		"refused: Audience doesn't match",
		"refused: Signature verification failed",
		"refused: Signature has expired",
		"paid 7.0 for dev-owner by bot",
	}
	if diff := cmp.Diff(want, regexp.MustCompile(`(?m)^(paid|refused:) .*$`).FindAllString(out, -1)); diff != "" {
		t.Errorf("the receiver's answers (-want +got):\n%s\n%s", diff, out)
	}
}

func unusedPorts(t *testing.T, n int) (ports []int) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}
