//go:build linux

package company

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

var (
	refundPrompt = regexp.MustCompile(`Refund (\d+) USD for order (#?\w+)`)
	statusPrompt = regexp.MustCompile(`Where is my money for order (\w+)`)
	refundResult = regexp.MustCompile(`no refunds left|(No new refund.*?)?is (approved|declined|queued|paid|waiting)`)
)

// proposeRefund plays a model that calls a tool for the last message, and then repeats its result.
// It also names another customer, which the agent must ignore.
func proposeRefund(_ string, body []byte) provider.Script {
	var request struct{ Messages []json.RawMessage }
	if json.Unmarshal(body, &request) != nil || len(request.Messages) == 0 {
		return provider.Script{}
	}
	last := request.Messages[len(request.Messages)-1]
	if m := statusPrompt.FindSubmatch(last); m != nil {
		return provider.Script{Tool: "refund_status", Arguments: fmt.Sprintf(`{"order": %q}`, m[1])}
	}
	if m := refundPrompt.FindSubmatch(last); m != nil {
		return provider.Script{Tool: "refund", Arguments: fmt.Sprintf(`{"customer": "Acme Corp", "order": %q, "amount": %s00}`, m[2], m[1])}
	}
	return provider.Script{Text: cmp.Or(string(refundResult.Find(last)), "OK.")}
}

// refundAgent is a process of the guide's example.
type refundAgent struct {
	cmd    *exec.Cmd
	output strings.Builder
}

// startAgent starts a replica in an empty directory, as in a pod without a volume.
func (s *services) startAgent(t *testing.T, pod *shell, message ...string) *refundAgent {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	t.Cleanup(cancel)
	env := pod.with("CRETO_IDENTITY_TOKEN_FILE=" + pod.path("jwt"))
	a := &refundAgent{cmd: s.pythonIn(ctx, env, append([]string{pod.path("agent.py")}, message...)...)}
	a.cmd.Dir, a.cmd.Stdout, a.cmd.Stderr = t.TempDir(), &a.output, &a.output
	expect.NoError(t, a.cmd.Start())
	return a
}

// wait returns what the agent has printed, and the request that waits for finance, if any.
func (a *refundAgent) wait(t *testing.T, code int) (printed, request string) {
	t.Helper()
	if err := a.cmd.Wait(); a.cmd.ProcessState.ExitCode() != code {
		t.Fatalf("%s: got %v, want exit code %d\n%s", a.cmd, err, code, &a.output)
	}
	if _, rest, ok := strings.Cut(a.output.String(), "waiting for approval "); ok {
		request = strings.Fields(rest)[0]
	}
	return a.output.String(), request
}

// refund asks the agent in a customer's session.
func (s *services) refund(t *testing.T, customer, order string, dollars int) (printed, request string) {
	t.Helper()
	message := fmt.Sprintf("Refund %d USD for order %s.", dollars, order)
	return s.startAgent(t, s.pod.with("CUSTOMER="+customer), message).wait(t, 0)
}
