//go:build linux

package company

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

const whereIsMyMoney = "Where is my money?"

var (
	refundPrompt = regexp.MustCompile(`Refund (\d+) USD for order (\w+)`)
	refundResult = regexp.MustCompile(`no refunds left|already has a refund, which is \w+|is (declined|queued|paid)`)
	refundState  = regexp.MustCompile(`for order \w+ is \w+`)
)

// proposeRefund plays a model that calls the tool for the last message, and then repeats its
// result. It also names another customer, which the agent must ignore. Asked "Where is my money?", it
// repeats the states of the conversation's refunds.
func proposeRefund(_ string, body []byte) provider.Script {
	var request struct{ Messages []json.RawMessage }
	if json.Unmarshal(body, &request) != nil || len(request.Messages) == 0 {
		return provider.Script{}
	}
	last := request.Messages[len(request.Messages)-1]
	if strings.Contains(string(last), whereIsMyMoney) {
		return provider.Script{Text: strings.Join(refundState.FindAllString(string(body), -1), ", ")}
	}
	if m := refundPrompt.FindSubmatch(last); m != nil {
		return provider.Script{Tool: "refund", Arguments: fmt.Sprintf(`{"customer": "Acme Corp", "order": %q, "amount": %s00}`, m[2], m[1])}
	}
	return provider.Script{Text: cmp.Or(string(refundResult.Find(last)), "OK.")}
}

// refundAgent is a process of the guide's example.
type refundAgent struct {
	cmd            *exec.Cmd
	cancel         context.CancelFunc
	lines          *bufio.Scanner
	stdout, stderr strings.Builder
}

func (s *services) startAgent(t *testing.T, pod *shell, thread, message string) *refundAgent {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	a := &refundAgent{cmd: s.pythonIn(ctx, pod.with("THREAD="+thread), "agent.py", message), cancel: cancel}
	a.cmd.Stderr = &a.stderr
	pipe, err := a.cmd.StdoutPipe()
	expect.NoError(t, err)
	expect.NoError(t, a.cmd.Start())
	t.Cleanup(func() { a.stop() })
	a.lines = bufio.NewScanner(io.TeeReader(pipe, &a.stdout))
	return a
}

// nextRequest returns the next request that the agent waits for, or "" if the agent has ended.
func (a *refundAgent) nextRequest() string {
	for a.lines.Scan() {
		if rest, ok := strings.CutPrefix(a.lines.Text(), "waiting for approval "); ok {
			return strings.Fields(rest)[0]
		}
	}
	return ""
}

// stop kills the agent, and returns all that it has printed.
func (a *refundAgent) stop() string {
	a.cancel()
	_ = a.cmd.Wait() // it was killed, or has been waited for
	return a.stdout.String() + a.stderr.String()
}

// untilWaiting runs the agent until it ends or waits. If it waits, it is killed.
func (a *refundAgent) untilWaiting(t *testing.T) (printed, request string) {
	t.Helper()
	if request = a.nextRequest(); request != "" {
		a.stop()
	} else if err := a.cmd.Wait(); err != nil {
		t.Fatalf("%s: %v\n%s", a.cmd, err, a.stop())
	}
	return a.stdout.String(), request
}

// refund asks the agent in a customer's session.
func (s *services) refund(t *testing.T, customer, order string, dollars int) (printed, request string) {
	t.Helper()
	message := fmt.Sprintf("Refund %d USD for order %s.", dollars, order)
	return s.startAgent(t, s.pod.with("CUSTOMER="+customer), order, message).untilWaiting(t)
}
