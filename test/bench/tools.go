package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// toolServerEnv makes this program an MCP server whose tools do nothing.
	toolServerEnv = "BENCH_TOOL_SERVER"
	toolResult    = `{"content":[{"type":"text","text":"done"}]}`
	// toolPause lets a call's report, which follows its result, commit before the next measurement.
	toolPause = 15 * time.Millisecond
)

var toolArguments = []struct{ name, text string }{
	{"", `{"file_path":"notes.txt","content":"hello"}`},
	{", 100 KiB", `{"file_path":"notes.txt","content":"` + strings.Repeat(`A line of text in a file, 32 B\n`, 3200) + `"}`},
}

// tools measures what checking an allowed tool call costs, in the MCP gate and in a coding agent's hook.
func (b *bench) tools(ctx context.Context) (err error) {
	d, err := startDev(ctx, b.bin, b.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.stop()) }()
	if _, _, err := d.run(ctx, "agent", "create", "bot", "--scope", "mcp.*,tool.*,usage", "--quota", "tool_calls=1000000/day"); err != nil {
		return err
	}
	out, _, err := d.run(ctx, "agent", "env", "bot", "--api", "-q")
	if err != nil {
		return err
	}
	token := strings.TrimSpace(string(out))
	if err := b.gateCalls(ctx, d, token); err != nil {
		return fmt.Errorf("MCP gate: %w", err)
	}
	if err := b.hookCalls(ctx, d, token); err != nil {
		return fmt.Errorf("hook: %w", err)
	}
	return nil
}

// gateCalls compares what the gate adds to a call with one usage event of the same token.
func (b *bench) gateCalls(ctx context.Context, d *devCluster, token string) (err error) {
	client, err := creto.Dial(ctx, creto.Options{Addrs: d.ready.GRPC[:1], CA: d.ready.CA, Token: token})
	if err != nil {
		return err
	}
	defer client.Close()
	tenant, _, _ := registry.ParseToken(token)
	operations := []func() error{func() error {
		resp, err := cretov1.NewGatewayServiceClient(client).Record(ctx, &cretov1.RecordRequest{Tenant: tenant[:], Usage: []*cretov1.Usage{{
			Id: rand.Text(), Quantities: []*cretov1.Quantity{{Meter: "tool_calls", N: 1}},
		}}})
		if err != nil {
			return err
		}
		if r := resp.GetResults()[0]; r.GetState() != cretov1.Result_STATE_SEQUENCED || !verify.OutcomeCode(r.GetOutcomeCode()).Accepted() {
			return fmt.Errorf("usage was refused: %v", r)
		}
		return nil
	}}

	self, err := os.Executable()
	if err != nil {
		return err
	}
	gate := d.command(ctx, "--addr", d.ready.GRPC[0], "mcp", "--agent", "bot", "--", self)
	direct := d.command(ctx)
	direct.Path = self
	for _, server := range []*exec.Cmd{gate, direct} {
		server.Env, server.Stderr = append(server.Env, toolServerEnv+"=1"), os.Stderr
		stdin, inErr := server.StdinPipe()
		stdout, outErr := server.StdoutPipe()
		if err := errors.Join(inErr, outErr, server.Start()); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stdin.Close(), server.Wait()) }()
		results := bufio.NewReader(stdout)
		for _, arguments := range toolArguments {
			call := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"write_file","arguments":` + arguments.text + "}}\n"
			operations = append(operations, func() error {
				if _, err := io.WriteString(stdin, call); err != nil {
					return err
				}
				line, err := results.ReadString('\n')
				if err == nil && !strings.Contains(line, toolResult) {
					err = fmt.Errorf("the tool did not run: %s", line)
				}
				return err
			})
		}
	}
	rounds, err := b.toolRounds(operations)
	if err != nil {
		return err
	}
	for i, arguments := range toolArguments {
		added := make([]float64, b.rounds)
		for round := range added {
			added[round] = rounds[1+i][round] - rounds[1+len(toolArguments)+i][round]
		}
		b.addToolRatio("MCP gate / usage event", arguments.name, added, rounds[0])
	}
	return nil
}

// hookCalls compares the wall time of a PreToolUse hook with that of `creto usage add`.
func (b *bench) hookCalls(ctx context.Context, d *devCluster, token string) error {
	run := func(cmd *exec.Cmd) error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
		return nil
	}
	operations := []func() error{func() error {
		return run(d.command(ctx, "--addr", d.ready.GRPC[0], "usage", "add", "tool_calls=1", "--agent", "bot"))
	}}
	for _, arguments := range toolArguments {
		operations = append(operations, func() error {
			cmd := d.command(ctx, "hook", "claude", "--state-dir", filepath.Join(d.dir, "hook"))
			cmd.Env = []string{"HOME=" + d.dir, "CRETO_ADDR=" + d.ready.GRPC[0], "CRETO_CA=" + d.ready.CA, "CRETO_TOKEN=" + token}
			cmd.Stdin = strings.NewReader(`{"hook_event_name":"PreToolUse","session_id":"bench","tool_use_id":"` + rand.Text() +
				`","tool_name":"Write","tool_input":` + arguments.text + "}")
			return run(cmd)
		})
	}
	rounds, err := b.toolRounds(operations)
	if err != nil {
		return err
	}
	for i, arguments := range toolArguments {
		b.addToolRatio("hook / creto usage add", arguments.name, rounds[1+i], rounds[0])
	}
	return nil
}

// toolRounds runs operations in random order, and returns each one's median in each round, in ms.
func (b *bench) toolRounds(operations []func() error) ([][]float64, error) {
	for _, warmUp := range operations {
		if err := warmUp(); err != nil {
			return nil, err
		}
	}
	medians := make([][]float64, len(operations))
	for range b.rounds {
		took := make([]latencies, len(operations))
		for end := time.Now().Add(b.seconds); len(took[0]) == 0 || time.Now().Before(end); {
			for _, i := range mathrand.Perm(len(operations)) {
				time.Sleep(toolPause)
				start := time.Now()
				if err := operations[i](); err != nil {
					return nil, err
				}
				took[i] = append(took[i], time.Since(start))
			}
		}
		for i := range took {
			medians[i] = append(medians[i], took[i].summary()["p50_ms"])
		}
	}
	return medians, nil
}

// addToolRatio reports a ratio. The target applies to small arguments.
func (b *bench) addToolRatio(name, size string, measured, base []float64) {
	f := ratioFigure(name+size, "p50_ms", measured, base)
	if size == "" {
		f = expected(atMost(f, maxRatio))
	}
	b.add(f)
}

// serveTools answers every request on standard input with the same result.
func serveTools() error {
	for in := json.NewDecoder(os.Stdin); ; {
		var request struct{ ID json.RawMessage }
		if err := in.Decode(&request); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		fmt.Printf(`{"jsonrpc":"2.0","id":%s,"result":%s}`+"\n", request.ID, toolResult)
	}
}
